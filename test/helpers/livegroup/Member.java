import java.io.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.*;

/** A member of a group. members.go describes its arguments, and journal.go the lines that it writes. */
public class Member implements ConsumerRebalanceListener {
  static String name;
  static PrintStream journal;
  static volatile boolean isLeaving;
  static KafkaConsumer<String, String> consumer;
  static final Map<TopicPartition, OffsetAndMetadata> uncommitted = new HashMap<>();

  public static void main(String[] args) throws Exception {
    name = args[0];
    journal = new PrintStream(new FileOutputStream(args[1], true));
    Map<String, Object> settings = new HashMap<>();
    for (String setting : List.of(args).subList(3, args.length)) settings.put(setting.split("=")[0], setting.split("=", 2)[1]);
    new Thread(() -> {
      new Scanner(System.in).hasNext();
      isLeaving = true;
    }).start();
    try (var closing = consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      if (args[2].startsWith("^")) consumer.subscribe(new SubscriptionPattern(args[2]), new Member());
      else consumer.subscribe(List.of(args[2]), new Member());
      while (!isLeaving) {
        var records = consumer.poll(Duration.ofMillis(100));
        for (var r : records) note("read", new TopicPartition(r.topic(), r.partition()), r.offset());
        uncommitted.putAll(records.nextOffsets());
        commit();
      }
    }
  }

  /** During a cooperative rebalance, poll returns records although commits fail. A later call commits them. */
  static void commit() {
    if (uncommitted.isEmpty()) return;
    try {
      consumer.commitSync(new HashMap<>(uncommitted));
      uncommitted.forEach((partition, next) -> note("committed", partition, next.offset()));
      uncommitted.clear();
    } catch (RebalanceInProgressException | CommitFailedException e) {
      System.out.println(e);
    }
  }

  static void note(String event, TopicPartition partition, long offset) {
    journal.writeBytes((name + " " + event + " " + partition + " " + offset + " " + System.currentTimeMillis() + "\n").getBytes());
  }

  public void onPartitionsAssigned(Collection<TopicPartition> all) { all.forEach(p -> note("assigned", p, 0)); }

  public void onPartitionsRevoked(Collection<TopicPartition> all) {
    commit();
    giveUp("revoked", all);
  }

  public void onPartitionsLost(Collection<TopicPartition> all) { giveUp("lost", all); }

  static void giveUp(String event, Collection<TopicPartition> all) {
    uncommitted.keySet().removeAll(all);
    all.forEach(p -> note(event, p, 0));
  }
}

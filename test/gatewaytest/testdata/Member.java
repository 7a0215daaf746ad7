import java.io.*;
import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.*;

/** A member of a group. members_test.go describes its arguments, and journal_test.go the lines that it writes. */
public class Member implements ConsumerRebalanceListener {
  static String name;
  static PrintStream journal;
  static volatile boolean isLeaving;

  public static void main(String[] args) throws Exception {
    name = args[0];
    journal = new PrintStream(new FileOutputStream(args[1], true));
    Map<String, Object> settings = new HashMap<>(Map.of(
        "bootstrap.servers", args[2], "group.id", args[3], "group.protocol", args[4], "client.id", name,
        "enable.auto.commit", false, "auto.offset.reset", "earliest", "enable.metrics.push", false));
    if (args[4].equals("classic")) settings.put("heartbeat.interval.ms", 200);
    new Thread(() -> {
      new Scanner(System.in).hasNext();
      isLeaving = true;
    }).start();
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      if (args[5].startsWith("^")) consumer.subscribe(new SubscriptionPattern(args[5]), new Member());
      else consumer.subscribe(List.of(args[5]), new Member());
      while (!isLeaving) {
        var records = consumer.poll(Duration.ofMillis(100));
        for (var r : records) note("read", new TopicPartition(r.topic(), r.partition()), r.offset());
        if (records.isEmpty()) continue;
        try {
          consumer.commitSync(records.nextOffsets());
          records.nextOffsets().forEach((partition, next) -> note("committed", partition, next.offset()));
        } catch (RebalanceInProgressException | CommitFailedException e) {
          System.out.println(e);
        }
      }
    }
  }

  static void note(String event, TopicPartition partition, long offset) {
    journal.writeBytes((name + " " + event + " " + partition + " " + offset + "\n").getBytes());
  }

  public void onPartitionsAssigned(Collection<TopicPartition> all) { all.forEach(p -> note("assigned", p, 0)); }
  public void onPartitionsRevoked(Collection<TopicPartition> all) { all.forEach(p -> note("revoked", p, 0)); }
  public void onPartitionsLost(Collection<TopicPartition> all) { all.forEach(p -> note("lost", p, 0)); }
}

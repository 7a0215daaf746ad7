import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.*;

/** The applications of Java's client, from version 2.8. apps.go describes their arguments and output. */
public class App {
  static String kind, name, input, output, sideTopic;
  static Map<String, Object> consumerSettings, producerSettings;
  static boolean createsNewClients, alwaysAborts, keepsOwnPosition;
  static Random random; // null without a seed

  public static void main(String[] args) throws InterruptedException {
    configure(args);
    while (true) {
      try (var producer = kind.equals("copy") ? new KafkaProducer<>(producerSettings, new StringSerializer(), new StringSerializer()) : null;
          var consumer = new KafkaConsumer<>(consumerSettings, new StringDeserializer(), new StringDeserializer())) {
        consumer.subscribe(List.of(input));
        if (producer == null) read(consumer);
        else copy(consumer, producer);
      } catch (RuntimeException e) {
        if (!createsNewClients) throw e;
        report(e);
        Thread.sleep(200);
      }
    }
  }

  static void configure(String[] args) {
    kind = args[0];
    name = args[2];
    input = args[4];
    output = args[5];
    String user = args[3];
    Map<String, Object> common = new HashMap<>(Map.of("bootstrap.servers", args[1], "client.id", name));
    if (!user.isEmpty()) {
      common.putAll(Map.of("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.jaas.config",
          "org.apache.kafka.common.security.plain.PlainLoginModule required username=" + user + " password=" + user + ";"));
    }
    common.putAll(settings(args, "common."));
    consumerSettings = new HashMap<>(common);
    consumerSettings.putAll(Map.of("group.id", name, "group.protocol", kind.equals("consumer") ? kind : "classic",
        "enable.auto.commit", false, "auto.offset.reset", "earliest", "isolation.level", "read_committed"));
    consumerSettings.putAll(settings(args, "consumer."));
    producerSettings = new HashMap<>(common);
    producerSettings.put("transactional.id", name);
    producerSettings.putAll(settings(args, "producer."));
    var own = settings(args, "app.");
    createsNewClients = "true".equals(own.get("new.clients"));
    alwaysAborts = "true".equals(own.get("always.abort"));
    keepsOwnPosition = "true".equals(own.get("own.position"));
    sideTopic = own.getOrDefault("side.topic", "");
    if (own.containsKey("seed")) random = new Random(Long.parseLong(own.get("seed")));
  }

  /** Returns the settings that have a prefix, without it. */
  static Map<String, String> settings(String[] args, String prefix) {
    Map<String, String> found = new HashMap<>();
    for (String setting : List.of(args).subList(6, args.length)) {
      String[] pair = setting.split("=", 2);
      if (setting.startsWith(prefix)) found.put(pair[0].substring(prefix.length()), pair[1]);
    }
    return found;
  }

  static ConsumerRecords<String, String> poll(Consumer<String, String> consumer) {
    var records = consumer.poll(Duration.ofSeconds(1));
    if (random == null) records.forEach(r -> System.out.println("read " + r.partition() + " " + r.offset()));
    return records;
  }

  static void read(Consumer<String, String> consumer) {
    while (true) {
      if (poll(consumer).isEmpty()) continue;
      try {
        consumer.commitSync();
        System.out.println("committed");
      } catch (CommitFailedException | RebalanceInProgressException | TimeoutException e) {
        report(e);
      }
    }
  }

  /** With a seed, it returns after a random time. The application then leaves its group, which causes a rebalance. */
  static void copy(Consumer<String, String> consumer, Producer<String, String> producer) throws InterruptedException {
    producer.initTransactions();
    long end = random == null ? Long.MAX_VALUE : System.currentTimeMillis() + 8000 + random.nextInt(25000);
    while (System.currentTimeMillis() < end) {
      var records = poll(consumer);
      if (records.isEmpty() || tryCommit(consumer, producer, records)) continue;
      retry(producer::abortTransaction); // throws after a fatal error
      rewind(consumer, records);
    }
  }

  static void rewind(Consumer<String, String> consumer, ConsumerRecords<String, String> aborted) {
    if (keepsOwnPosition) {
      for (var p : aborted.partitions()) consumer.seek(p, aborted.records(p).get(0).offset());
      return;
    }
    var committed = consumer.committed(consumer.assignment());
    for (var p : consumer.assignment()) consumer.seek(p, committed.get(p) == null ? 0 : committed.get(p).offset());
  }

  /** Copies records in one transaction. Returns false if the caller must abort it. */
  static boolean tryCommit(Consumer<String, String> consumer, Producer<String, String> producer,
      ConsumerRecords<String, String> records) throws InterruptedException {
    boolean isCommitting = false;
    try {
      producer.beginTransaction();
      Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
      for (var r : records) {
        producer.send(new ProducerRecord<>(output, r.partition(), null, r.partition() + ":" + r.offset() + ":" + name));
        offsets.put(new TopicPartition(input, r.partition()), new OffsetAndMetadata(r.offset() + 1, r.leaderEpoch(), ""));
      }
      if (!sideTopic.isEmpty() && onceIn(4)) producer.send(new ProducerRecord<>(sideTopic, name));
      if (onceIn(10)) Thread.sleep(random.nextInt(1500));
      if (onceIn(7)) return false;
      producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
      isCommitting = true;
      retry(producer::commitTransaction);
      System.out.println("committed");
      return true;
    } catch (KafkaException e) {
      boolean isFinal = e instanceof ProducerFencedException || e instanceof OutOfOrderSequenceException || e instanceof AuthorizationException;
      if (isFinal && !alwaysAborts) throw e;
      if (createsNewClients && (isCommitting || e instanceof InvalidProducerEpochException)) throw e;
      report(e);
      return false;
    }
  }

  static boolean onceIn(int times) {
    return random != null && random.nextInt(times) == 0;
  }

  static void retry(Runnable call) {
    for (int attempt = 1; ; attempt++) {
      try {
        call.run();
        return;
      } catch (TimeoutException e) {
        if (createsNewClients && attempt == 4) throw e;
        System.out.println("timeout: " + e);
      }
    }
  }

  static void report(Exception e) {
    System.out.println("error: " + e + ", caused by " + e.getCause());
  }
}

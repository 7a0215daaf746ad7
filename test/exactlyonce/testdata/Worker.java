import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.*;

/**
 * Copies records between two topics, with transactions that include their offsets (KIP-447).
 * Arguments: bootstrap servers, transactional id, seed, a side topic or "", and the group's protocol.
 */
public class Worker {
  static String bootstrap, id, sideTopic, protocol;
  static Random random;

  public static void main(String[] args) throws InterruptedException {
    bootstrap = args[0];
    id = args[1];
    random = new Random(Long.parseLong(args[2]));
    sideTopic = args[3];
    protocol = args[4];
    while (true) {
      try (var producer = newProducer(); var consumer = newConsumer()) {
        producer.initTransactions();
        consumer.subscribe(List.of("input"));
        // The worker often leaves its group, which causes rebalances.
        long end = System.currentTimeMillis() + 8000 + random.nextInt(25000);
        while (System.currentTimeMillis() < end) {
          var records = consumer.poll(Duration.ofMillis(200));
          if (!records.isEmpty()) transact(producer, consumer, records);
        }
      } catch (RuntimeException e) {
        report(e);
        Thread.sleep(200);
      }
    }
  }

  static Producer<String, String> newProducer() {
    Map<String, Object> settings = Map.of(
        "bootstrap.servers", bootstrap, "client.id", id, "transactional.id", id, "linger.ms", 2,
        "transaction.timeout.ms", 8000, "request.timeout.ms", 3000, "delivery.timeout.ms", 6000,
        "max.block.ms", 12000, "reconnect.backoff.max.ms", 500);
    return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
  }

  static Consumer<String, String> newConsumer() {
    Map<String, Object> settings = new HashMap<>(Map.of(
        "bootstrap.servers", bootstrap, "client.id", id, "group.id", "copy", "isolation.level", "read_committed",
        "enable.auto.commit", false, "auto.offset.reset", "earliest", "max.poll.records", 25));
    settings.putAll(Map.of(
        "group.protocol", protocol, "request.timeout.ms", 7000,
        "default.api.timeout.ms", 12000, "reconnect.backoff.max.ms", 500, "metadata.max.age.ms", 5000));
    if (protocol.equals("classic")) settings.putAll(Map.of("session.timeout.ms", 6000, "heartbeat.interval.ms", 500));
    return new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
  }

  /** Throws an exception if the worker needs new clients. A fenced producer throws one when it aborts. */
  static void transact(Producer<String, String> producer, Consumer<String, String> consumer,
      ConsumerRecords<String, String> records) throws InterruptedException {
    boolean wantsCommit = random.nextInt(7) != 0;
    producer.beginTransaction();
    try {
      Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
      for (var r : records) {
        producer.send(new ProducerRecord<>("output", r.partition(), null, r.partition() + ":" + r.offset() + ":" + id));
        offsets.put(new TopicPartition(r.topic(), r.partition()), new OffsetAndMetadata(r.offset() + 1));
      }
      if (!sideTopic.isEmpty() && random.nextInt(4) == 0) producer.send(new ProducerRecord<>(sideTopic, id));
      if (random.nextInt(10) == 0) Thread.sleep(random.nextInt(1500));
      if (wantsCommit) producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
    } catch (ProducerFencedException | InvalidProducerEpochException | OutOfOrderSequenceException e) {
      throw e;
    } catch (KafkaException e) {
      report(e);
      wantsCommit = false;
    }
    if (wantsCommit) {
      commit(producer);
    } else {
      producer.abortTransaction();
      rewind(consumer);
    }
  }

  static void commit(Producer<String, String> producer) {
    for (int attempt = 1; ; attempt++) {
      try {
        producer.commitTransaction();
        System.out.println("committed");
        return;
      } catch (TimeoutException e) {
        if (attempt == 4) throw e;
        report(e);
      }
    }
  }

  static void rewind(Consumer<String, String> consumer) {
    var committed = consumer.committed(consumer.assignment(), Duration.ofSeconds(15));
    for (TopicPartition partition : consumer.assignment()) {
      OffsetAndMetadata offset = committed.get(partition);
      consumer.seek(partition, offset == null ? 0 : offset.offset());
    }
  }

  static void report(Exception e) {
    System.out.println("error: " + e + ", caused by " + e.getCause());
  }
}

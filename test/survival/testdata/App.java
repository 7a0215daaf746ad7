import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.*;

/** The applications of Java's client. doc.go describes their arguments and output. */
public class App {
  public static void main(String[] args) {
    String kind = args[0], name = args[2], user = args[3];
    Map<String, Object> common = new HashMap<>(Map.of("bootstrap.servers", args[1], "client.id", name));
    if (!user.isEmpty()) {
      common.putAll(Map.of("security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.jaas.config",
          "org.apache.kafka.common.security.plain.PlainLoginModule required username=" + user + " password=" + user + ";"));
    }
    var settings = new HashMap<>(common);
    settings.putAll(Map.of("group.id", name, "group.protocol", kind.equals("consumer") ? kind : "classic",
        "enable.auto.commit", false, "auto.offset.reset", "earliest", "isolation.level", "read_committed"));
    try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of("input"));
      if (kind.equals("copy")) {
        common.put("transactional.id", name);
        copy(consumer, new KafkaProducer<>(common, new StringSerializer(), new StringSerializer()), name);
      } else {
        read(consumer);
      }
    }
  }

  static ConsumerRecords<String, String> poll(Consumer<String, String> consumer) {
    while (true) {
      var records = consumer.poll(Duration.ofSeconds(1));
      for (var r : records) System.out.println("read " + r.partition() + " " + r.offset());
      if (!records.isEmpty()) return records;
    }
  }

  static void read(Consumer<String, String> consumer) {
    while (true) {
      poll(consumer);
      try {
        consumer.commitSync();
        System.out.println("committed");
      } catch (CommitFailedException | RebalanceInProgressException | TimeoutException e) {
        System.out.println("error: " + e);
      }
    }
  }

  static void retry(Runnable call) {
    while (true) {
      try {
        call.run();
        return;
      } catch (TimeoutException e) {
        System.out.println("timeout: " + e);
      }
    }
  }

  static void copy(Consumer<String, String> consumer, Producer<String, String> producer, String output) {
    producer.initTransactions();
    while (true) {
      var records = poll(consumer);
      try {
        producer.beginTransaction();
        for (var r : records) producer.send(new ProducerRecord<>(output, r.partition(), null, r.partition() + ":" + r.offset() + ":"));
        producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
        retry(producer::commitTransaction);
        System.out.println("committed");
      } catch (ProducerFencedException | OutOfOrderSequenceException | AuthorizationException e) {
        throw e;
      } catch (KafkaException e) {
        System.out.println("error: " + e + ", caused by " + e.getCause());
        retry(producer::abortTransaction);
        var committed = consumer.committed(consumer.assignment());
        for (var p : consumer.assignment()) consumer.seek(p, committed.get(p) == null ? 0 : committed.get(p).offset());
      }
    }
  }
}

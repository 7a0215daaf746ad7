import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

/**
 * Copies records exactly once. It aborts after an abortable error, and exits after any other one.
 * Arguments: bootstrap servers, and the name of its transactional id and group. Its topics are NAME-in and NAME-out.
 */
public class TxnCopier {
  public static void main(String[] args) {
    String name = args[1];
    var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", args[0], "transactional.id", name),
        new StringSerializer(), new StringSerializer());
    var consumer = new KafkaConsumer<>(Map.<String, Object>of("bootstrap.servers", args[0], "group.id", name,
        "isolation.level", "read_committed", "enable.auto.commit", false, "auto.offset.reset", "earliest", "heartbeat.interval.ms", 500),
        new StringDeserializer(), new StringDeserializer());
    producer.initTransactions();
    consumer.subscribe(List.of(name + "-in"));
    while (true) {
      var records = consumer.poll(Duration.ofMillis(200));
      if (records.isEmpty()) continue;
      producer.beginTransaction();
      try {
        for (var r : records) producer.send(new ProducerRecord<>(name + "-out", r.partition(), null, r.partition() + ":" + r.offset() + ":java"));
        producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
        producer.commitTransaction();
        System.out.println("committed");
      } catch (KafkaException e) {
        System.out.println("aborting: " + e + ", caused by " + e.getCause());
        producer.abortTransaction(); // throws after a fatal error
        for (TopicPartition p : records.partitions()) consumer.seek(p, records.records(p).get(0).offset());
      }
    }
  }
}

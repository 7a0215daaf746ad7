import java.time.Duration;
import java.util.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

/** Commits transactions with stale group metadata. zombie_test.go describes the steps. */
public class Zombie {
    public static void main(String[] args) {
        String bootstrap = args[0], input = args[1], output = args[2];
        Map<String, Object> settings = Map.of("bootstrap.servers", bootstrap, "group.id", "zombie", "group.protocol", "consumer",
            "enable.auto.commit", false);
        var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", bootstrap, "transactional.id", "zombie"),
            new StringSerializer(), new StringSerializer());
        producer.initTransactions();
        var first = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        var second = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer());
        first.subscribe(List.of(input));
        while (first.assignment().size() < 3) first.poll(Duration.ofMillis(50));
        var stale = first.groupMetadata();
        second.subscribe(List.of(input));
        while (second.assignment().isEmpty() || first.groupMetadata().generationId() == stale.generationId()) {
            first.poll(Duration.ofMillis(50));
            second.poll(Duration.ofMillis(50));
        }
        TopicPartition kept = first.assignment().iterator().next(), moved = second.assignment().iterator().next();
        transact(producer, output, "moved", moved, 100, stale);
        transact(producer, output, "kept", kept, 1, stale);
        var last = first.groupMetadata();
        first.close();
        transact(producer, output, "left", kept, 200, last);
        transact(producer, output, "successor", moved, 2, second.groupMetadata());
        System.exit(0);
    }

    static void transact(Producer<String, String> producer, String output, String step, TopicPartition partition, long offset,
            ConsumerGroupMetadata member) {
        producer.beginTransaction();
        producer.send(new ProducerRecord<>(output, step));
        producer.flush();
        try {
            producer.sendOffsetsToTransaction(Map.of(partition, new OffsetAndMetadata(offset)), member);
            producer.commitTransaction();
        } catch (CommitFailedException e) {
            System.out.println(step + ": " + e.getMessage());
            producer.abortTransaction();
        }
    }
}

import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;

/**
 * A consume-transform-produce loop like the one in Kafka's documentation. "Loop BOOTSTRAP INPUT OUTPUT PROTOCOL" copies
 * records in the format of test/helpers/txnworker until it is killed. It prints a line for each transaction, and creates new
 * clients after a failed one. Its group has the name of the input topic.
 */
public class Loop {
    static String bootstrap, protocol;

    public static void main(String[] args) {
        bootstrap = args[0];
        protocol = args[3];
        while (true) {
            try (KafkaProducer<String, String> producer = producer(); KafkaConsumer<String, String> consumer = consumer(args[1])) {
                producer.initTransactions();
                consumer.subscribe(List.of(args[1]));
                while (true) {
                    copy(consumer, producer, args[2]);
                }
            } catch (KafkaException e) {
                System.out.println("new clients: " + e);
            }
        }
    }

    static void copy(KafkaConsumer<String, String> consumer, KafkaProducer<String, String> producer, String output) {
        ConsumerRecords<String, String> records = consumer.poll(Duration.ofMillis(500));
        if (records.isEmpty()) {
            return;
        }
        Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
        producer.beginTransaction();
        for (ConsumerRecord<String, String> r : records) {
            producer.send(new ProducerRecord<>(output, r.partition(), null, r.partition() + ":" + r.offset() + ":java"));
            offsets.put(new TopicPartition(r.topic(), r.partition()), new OffsetAndMetadata(r.offset() + 1));
        }
        producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata());
        producer.commitTransaction();
        System.out.println("committed a transaction");
    }

    static Properties common() {
        Properties p = new Properties();
        p.put("bootstrap.servers", bootstrap);
        p.put("retry.backoff.ms", "20");
        p.put("reconnect.backoff.ms", "20");
        return p;
    }

    static KafkaProducer<String, String> producer() {
        Properties p = common();
        p.put("transactional.id", "loop");
        p.put("transaction.timeout.ms", "20000");
        p.put("key.serializer", "org.apache.kafka.common.serialization.StringSerializer");
        p.put("value.serializer", "org.apache.kafka.common.serialization.StringSerializer");
        return new KafkaProducer<>(p);
    }

    static KafkaConsumer<String, String> consumer(String group) {
        Properties p = common();
        p.put("group.id", group);
        p.put("auto.offset.reset", "earliest");
        p.put("enable.auto.commit", "false");
        p.put("group.protocol", protocol);
        if (protocol.equals("classic")) {
            p.put("session.timeout.ms", "6000");
        }
        p.put("isolation.level", "read_committed");
        p.put("max.poll.records", "5");
        p.put("key.deserializer", "org.apache.kafka.common.serialization.StringDeserializer");
        p.put("value.deserializer", "org.apache.kafka.common.serialization.StringDeserializer");
        return new KafkaConsumer<>(p);
    }
}

import java.util.*;
import java.util.concurrent.Future;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

/** Takes the steps of ../doc.go with the Java client of Kafka 0.9 to 0.11. Arguments: ADDRESS NAME USER CODEC. */
public class WithJava {
    static final Properties common = new Properties();
    static final List<String> received = new ArrayList<>();
    static String name;

    static void produce(int from, int to, String codec) throws Exception {
        Properties settings = (Properties) common.clone();
        settings.put("compression.type", codec);
        settings.put("linger.ms", "20");
        settings.put("acks", "all");
        settings.put("retries", "600"); // a new topic has no leaders yet
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            List<Future<RecordMetadata>> results = new ArrayList<>();
            for (int i = from; i < to; i++) results.add(producer.send(new ProducerRecord<>(name, "k" + i, "" + i)));
            for (var result : results) result.get();
        }
    }

    /** Reads as a new member until all members together have enough records. Then it commits and leaves. */
    static void consume(int total) {
        Properties settings = (Properties) common.clone();
        settings.put("group.id", name);
        settings.put("auto.offset.reset", "earliest");
        settings.put("enable.auto.commit", "false");
        settings.put("max.partition.fetch.bytes", "2000");
        settings.put("session.timeout.ms", "30000");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(name));
            while (received.size() < total) {
                for (var r : consumer.poll(500)) received.add("read " + r.key() + " " + r.value());
            }
            consumer.commitSync();
        }
    }

    public static void main(String[] args) throws Exception {
        name = args[1];
        String user = args[2], codec = args[3];
        common.put("bootstrap.servers", args[0]);
        common.put("client.id", name);
        if (!user.isEmpty()) {
            common.put("security.protocol", "SASL_PLAINTEXT");
            common.put("sasl.mechanism", "PLAIN");
            System.setProperty("kafka.user", user); // for jaas.conf
        }
        produce(0, 100, "none");
        produce(100, 200, codec);
        consume(60);
        produce(200, 300, codec);
        consume(300);
        received.forEach(System.out::println);
    }
}

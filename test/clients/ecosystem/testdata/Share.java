import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * "Share BOOTSTRAP" copies the topic "jobs" to the topic "done" with two members of the share group "share". It exits at
 * the first exception.
 */
public class Share {
    public static void main(String[] args) {
        Thread.setDefaultUncaughtExceptionHandler((thread, e) -> {
            e.printStackTrace();
            System.exit(1);
        });
        Properties p = new Properties();
        p.put("bootstrap.servers", args[0]);
        p.put("group.id", "share");
        var producer = new KafkaProducer<>(p, new StringSerializer(), new StringSerializer());
        for (int i = 0; i < 2; i++) {
            var consumer = new KafkaShareConsumer<>(p, new StringDeserializer(), new StringDeserializer());
            new Thread(() -> {
                consumer.subscribe(List.of("jobs"));
                while (true) { // each poll acknowledges the records of the previous one
                    consumer.poll(Duration.ofSeconds(1)).forEach(r -> producer.send(new ProducerRecord<>("done", r.value())));
                    producer.flush();
                }
            }).start();
        }
    }
}

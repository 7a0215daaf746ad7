import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Future;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends 200 records to three partitions with retries=10, and fails if one is lost. Arguments: HOST:PORT TOPIC. */
public class FewRetries {
    public static void main(String[] args) throws Exception {
        // With this back-off, ten retries end long before the controller notices a dead broker.
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "retries", 10, "retry.backoff.max.ms", 200);
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            List<Future<?>> results = new ArrayList<>();
            for (int i = 0; i < 200; i++) {
                results.add(producer.send(new ProducerRecord<>(args[1], i % 3, null, "record " + i)));
                if (i == 10) {
                    producer.flush();
                    System.out.println("connected");
                }
                Thread.sleep(50);
            }
            for (Future<?> result : results) {
                result.get();
            }
        }
    }
}

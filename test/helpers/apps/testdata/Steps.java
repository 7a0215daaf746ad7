import java.util.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.StringSerializer;

/** The producer of Java's client that steps.go describes. It handles errors like the example in KafkaProducer's documentation. */
public class Steps {
  public static void main(String[] args) {
    Map<String, Object> settings = Map.of("bootstrap.servers", args[1], "client.id", args[2], "transactional.id", args[2],
        "transaction.timeout.ms", 600_000, "max.block.ms", 600_000, "delivery.timeout.ms", 900_000,
        "linger.ms", 600_000); // a record leaves only during flush or commitTransaction
    var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    producer.initTransactions();
    System.out.println("answer: ok");
    boolean isOpen = false;
    for (var lines = new Scanner(System.in); lines.hasNextLine(); ) {
      String[] words = lines.nextLine().split(" ");
      if (words[0].equals("abort")) {
        producer.abortTransaction();
        isOpen = false;
        System.out.println("answer: ok");
        continue;
      }
      try {
        if (!isOpen) producer.beginTransaction();
        producer.send(new ProducerRecord<>(args[5], words[1]));
        isOpen = words[0].equals("send");
        if (isOpen) producer.flush();
        else producer.commitTransaction();
        System.out.println("answer: ok");
      } catch (ProducerFencedException | OutOfOrderSequenceException | AuthorizationException e) {
        throw e;
      } catch (KafkaException e) {
        System.out.println("error: " + e + ", caused by " + e.getCause());
        producer.abortTransaction();
        isOpen = false;
        System.out.println("answer: aborted");
      }
    }
  }
}

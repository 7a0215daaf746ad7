import java.util.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.*;
import org.apache.kafka.streams.processor.api.*;
import org.apache.kafka.streams.processor.api.Record;
import org.apache.kafka.streams.processor.internals.DefaultKafkaClientSupplier;

/**
 * The producer of Kafka Streams that steps.go describes. It runs the commands while it processes its only input record.
 * Streams aborts the transaction of a migrated task, replaces its producer, and then processes that record again.
 */
public class StreamsSteps extends ContextualProcessor<String, String, String, String> {
  static final Scanner lines = new Scanner(System.in);
  static volatile Producer<byte[], byte[]> producer;
  static String nextAnswer = "ok"; // printed when the input record arrives

  @Override
  public void process(Record<String, String> input) {
    System.out.println("answer: " + nextAnswer);
    while (true) {
      String[] words = lines.nextLine().split(" ");
      nextAnswer = words[0].equals("abort") ? "ok" : "aborted";
      if (words[0].equals("abort")) throw new TaskMigratedException("the test wants an abort");
      context().forward(input.withValue(words[1]));
      if (words[0].equals("commit")) return;
      producer.flush();
      System.out.println("answer: ok");
    }
  }

  /** Reports commits, which Streams does not show to an application. */
  static class Clients extends DefaultKafkaClientSupplier {
    @Override
    public Producer<byte[], byte[]> getProducer(Map<String, Object> settings) {
      return producer = new KafkaProducer<>(settings, new ByteArraySerializer(), new ByteArraySerializer()) {
        @Override
        public void commitTransaction() {
          super.commitTransaction();
          System.out.println("answer: ok");
        }
      };
    }
  }

  public static void main(String[] args) {
    var settings = new Properties();
    settings.putAll(Map.of("bootstrap.servers", args[1], "application.id", args[2], "processing.guarantee", "exactly_once_v2",
        "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class,
        "transaction.timeout.ms", 600_000, "max.block.ms", 600_000, "max.poll.interval.ms", 600_000, "session.timeout.ms", 600_000));
    settings.put("group.instance.id", args[2]); // a member whose LeaveGroup is lost would block the group
    var topology = new Topology().addSource("input", args[4]).addProcessor("steps", StreamsSteps::new, "input").addSink("output", args[5], "steps");
    var streams = new KafkaStreams(topology, settings, new Clients());
    streams.setUncaughtExceptionHandler(e -> {
      e.printStackTrace();
      Runtime.getRuntime().halt(1);
      return null;
    });
    streams.start();
  }
}

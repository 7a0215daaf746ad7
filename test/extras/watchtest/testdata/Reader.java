import java.util.Properties;
import java.util.Scanner;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;

/** "Reader BOOTSTRAP STATE_DIR NAME" reads the topic NAME in the streams group NAME, with transactions, until its input ends. */
public class Reader {
    public static void main(String[] args) {
        Properties p = new Properties();
        p.put("bootstrap.servers", args[0]);
        p.put("state.dir", args[1]);
        p.put("application.id", args[2]);
        p.put("group.protocol", "streams");
        p.put("processing.guarantee", "exactly_once_v2");
        p.put("max.poll.records", "15"); // steps of very different sizes would look like a jump
        p.put("commit.interval.ms", "0");
        p.put("default.key.serde", Serdes.StringSerde.class);
        p.put("default.value.serde", Serdes.StringSerde.class);

        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(args[2]).foreach((key, value) -> {});
        try (KafkaStreams streams = new KafkaStreams(builder.build(), p)) {
            streams.start();
            new Scanner(System.in).hasNext();
        }
    }
}

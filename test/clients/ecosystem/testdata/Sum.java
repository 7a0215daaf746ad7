import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.state.BuiltInDslStoreSuppliers;

/**
 * "Sum BOOTSTRAP STATE_DIR PROTOCOL [in-memory]" adds up the topic "numbers" until it is stopped. A number's key is its remainder
 * modulo 8. The application uses a repartition topic and a RocksDB store, and writes each new sum to the topic "sums".
 */
public class Sum {
    public static void main(String[] args) {
        Properties p = new Properties();
        p.put("bootstrap.servers", args[0]);
        p.put("state.dir", args[1]);
        p.put("application.id", "sum");
        p.put("processing.guarantee", "exactly_once_v2");
        p.put("statestore.cache.max.bytes", "0"); // a cache would skip sums
        p.put("group.protocol", args[2]);
        if (args[2].equals("classic")) {
            p.put("session.timeout.ms", "10000"); // the group notices a killed instance sooner
        }
        if (args.length > 3) {
            p.put("dsl.store.suppliers.class", BuiltInDslStoreSuppliers.InMemoryDslStoreSuppliers.class);
        }
        p.put("default.key.serde", Serdes.StringSerde.class);
        p.put("default.value.serde", Serdes.StringSerde.class);

        StreamsBuilder builder = new StreamsBuilder();
        builder.<String, String>stream("numbers")
            .groupBy((key, number) -> String.valueOf(Long.parseLong(number) % 8))
            .reduce((sum, number) -> String.valueOf(Long.parseLong(sum) + Long.parseLong(number)))
            .toStream()
            .to("sums");
        KafkaStreams streams = new KafkaStreams(builder.build(), p);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}

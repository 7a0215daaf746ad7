import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Exit;
import org.apache.kafka.connect.cli.ConnectDistributed;
import org.apache.kafka.streams.CloseOptions;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.Stores;
import org.apache.kafka.tools.DeleteRecordsCommand;
import org.apache.kafka.tools.StreamsResetter;
import org.apache.kafka.tools.consumer.group.ConsumerGroupCommand;

/** Runs applications and Kafka's tools in one JVM. host_test.go describes the commands. */
public class Host {
    static final Duration POLL = Duration.ofSeconds(2);
    static final Map<String, AutoCloseable> instances = new ConcurrentHashMap<>();

    public static void main(String[] args) {
        Exit.setExitProcedure((status, message) -> { // a tool must not end the applications
            if (status != 0) throw new IllegalStateException("exit status " + status);
        });
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split("\t");
            new Thread(() -> {
                String result = "ok";
                try {
                    execute(words[1], Arrays.copyOfRange(words, 2, words.length));
                } catch (Throwable e) {
                    e.printStackTrace();
                    result = e.toString();
                }
                System.out.println("result " + words[0] + ": " + result);
            }).start();
        }
    }

    static void execute(String command, String[] args) throws Exception {
        switch (command) {
            case "start" -> {
                Map<String, String> settings = new HashMap<>();
                for (String setting : List.of(args).subList(3, args.length)) {
                    String[] pair = setting.split("=", 2);
                    settings.put(pair[0], pair[1]);
                }
                instances.put(args[0], start(args[1], List.of(args[2].split(",")), settings));
            }
            case "stop" -> instances.remove(args[0]).close();
            case "kafka-consumer-groups" -> ConsumerGroupCommand.main(args);
            case "kafka-delete-records" -> DeleteRecordsCommand.main(args);
            case "kafka-streams-application-reset" -> StreamsResetter.main(args);
            default -> throw new IllegalArgumentException(command);
        }
    }

    static AutoCloseable start(String program, List<String> topics, Map<String, String> settings) {
        return switch (program) {
            case "subscribe", "assign" -> new Reader(program, topics, settings).begin();
            case "rewind" -> rewind(topics, settings);
            case "streams" -> count(topics, settings);
            case "connect" -> new ConnectDistributed().startConnect(settings)::stop;
            default -> throw new IllegalArgumentException(program);
        };
    }

    static KafkaConsumer<String, String> newConsumer(Map<String, String> settings) {
        return new KafkaConsumer<>(new HashMap<String, Object>(settings), new StringDeserializer(), new StringDeserializer());
    }

    /** Joins the group, and commits the start of each partition. The settings must turn automatic commits off. */
    static AutoCloseable rewind(List<String> topics, Map<String, String> settings) {
        var consumer = newConsumer(settings);
        consumer.subscribe(topics);
        while (consumer.assignment().isEmpty()) consumer.poll(POLL);
        consumer.seekToBeginning(consumer.assignment());
        consumer.assignment().forEach(consumer::position); // a seek is lazy
        consumer.commitSync();
        return consumer;
    }

    /** Counts the records by value, with a repartition topic and a changelog. */
    static AutoCloseable count(List<String> topics, Map<String, String> settings) {
        StreamsBuilder builder = new StreamsBuilder();
        builder.stream(topics, Consumed.with(Serdes.String(), Serdes.String()))
            .groupBy((key, value) -> value, Grouped.with("values", Serdes.String(), Serdes.String()))
            .count(Materialized.as(Stores.inMemoryKeyValueStore("counts")));
        KafkaStreams streams = new KafkaStreams(builder.build(), new StreamsConfig(settings));
        streams.setUncaughtExceptionHandler(e -> StreamThreadExceptionResponse.REPLACE_THREAD);
        streams.start();
        return () -> streams.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.LEAVE_GROUP));
    }

    /** A consumer. With enable.auto.commit=false it commits after each poll, with metadata. */
    static class Reader {
        final KafkaConsumer<String, String> consumer;
        final boolean commitsItself;
        volatile boolean isStopping;

        Reader(String program, List<String> topics, Map<String, String> settings) {
            consumer = newConsumer(settings);
            commitsItself = "false".equals(settings.get("enable.auto.commit"));
            if (program.equals("subscribe")) {
                consumer.subscribe(topics);
            } else {
                var partitions = topics.stream().flatMap(topic -> consumer.partitionsFor(topic).stream());
                consumer.assign(partitions.map(p -> new TopicPartition(p.topic(), p.partition())).toList());
            }
        }

        AutoCloseable begin() {
            Thread thread = new Thread(this::read);
            thread.start();
            return () -> {
                isStopping = true;
                thread.join();
            };
        }

        void read() {
            try (consumer) {
                while (!isStopping) {
                    var records = consumer.poll(POLL);
                    if (commitsItself && !records.isEmpty()) commit(new HashMap<>(records.nextOffsets()));
                }
            }
        }

        void commit(Map<TopicPartition, OffsetAndMetadata> offsets) {
            offsets.replaceAll((partition, next) -> new OffsetAndMetadata(next.offset(), next.leaderEpoch(), "state at " + next.offset()));
            try {
                consumer.commitSync(offsets);
            } catch (RebalanceInProgressException | CommitFailedException | RetriableException e) {
                System.out.println(e); // the next commit covers these records
            }
        }
    }
}

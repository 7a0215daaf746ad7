import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.HashSet;
import java.util.concurrent.ExecutionException;
import org.apache.flink.api.common.JobID;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.TypeInformation;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.configuration.CheckpointingOptions;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.configuration.CoreOptions;
import org.apache.flink.configuration.RestartStrategyOptions;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.sink.TransactionNamingStrategy;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.connector.kafka.source.reader.deserializer.KafkaRecordDeserializationSchema;
import org.apache.flink.core.execution.SavepointFormatType;
import org.apache.flink.runtime.jobgraph.JobGraph;
import org.apache.flink.runtime.jobgraph.SavepointRestoreSettings;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;
import org.apache.kafka.clients.consumer.ConsumerRecord;

/**
 * Copies the topic NAME-in to NAME-out exactly once, in a Flink cluster within this process. System properties configure it.
 *
 * <p>It takes checkpoints until it reads a line. After a second line it takes a savepoint, and prints the path. If that
 * line is "stop", the job commits the savepoint's transactions and stops. Otherwise it leaves them open, and goes on.
 */
public class FlinkCopy {
    private static final String NAME = System.getProperty("name");
    private static final String SERVERS = System.getProperty("servers");
    private static final String FOLDER = "file://" + System.getProperty("folder");
    private static final int SUBTASKS = Integer.getInteger("subtasks");

    public static void main(String[] args) throws Exception {
        JobGraph graph = job();
        String savepointPath = System.getProperty("savepoint");
        if (!savepointPath.isEmpty()) {
            graph.setSavepointRestoreSettings(SavepointRestoreSettings.forPath(savepointPath, Boolean.getBoolean("allowNonRestoredState")));
        }
        var cluster = new MiniCluster(new MiniClusterConfiguration.Builder()
            .setNumSlotsPerTaskManager(SUBTASKS).setCommonBindAddress("127.0.0.1").withRandomPorts().build());
        cluster.start();
        JobID id = cluster.submitJob(graph).get().getJobID();
        System.out.println("the job is submitted");
        var failures = new HashSet<String>();
        var commands = new BufferedReader(new InputStreamReader(System.in));
        while (!commands.ready()) {
            Thread.sleep(500);
            try {
                cluster.triggerCheckpoint(id).get();
            } catch (ExecutionException e) { // the job is starting, or restores itself after a failure
                if (failures.add(e.getMessage())) {
                    System.out.println("no checkpoint: " + e.getMessage());
                }
            }
        }
        commands.readLine();
        System.out.println("the checkpoints have ended");
        var savepoint = commands.readLine().equals("stop")
            ? cluster.stopWithSavepoint(id, FOLDER, false, SavepointFormatType.CANONICAL)
            : cluster.triggerSavepoint(id, FOLDER, false, SavepointFormatType.CANONICAL);
        System.out.println("the savepoint is " + savepoint.get());
    }

    private static JobGraph job() {
        var settings = new Configuration()
            .set(CoreOptions.DEFAULT_PARALLELISM, SUBTASKS)
            .set(CheckpointingOptions.CHECKPOINTING_INTERVAL, Duration.ofDays(10_000)) // main triggers them
            .set(CheckpointingOptions.CHECKPOINTS_DIRECTORY, FOLDER)
            .set(RestartStrategyOptions.RESTART_STRATEGY, "fixed-delay")
            .set(RestartStrategyOptions.RESTART_STRATEGY_FIXED_DELAY_ATTEMPTS, Integer.MAX_VALUE);
        var source = KafkaSource.<String>builder()
            .setBootstrapServers(SERVERS).setGroupId(NAME).setTopics(NAME + "-in").setDeserializer(new Origin()).build();
        var sink = KafkaSink.<String>builder()
            .setBootstrapServers(SERVERS)
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix(NAME)
            .setTransactionNamingStrategy(TransactionNamingStrategy.valueOf(System.getProperty("naming")))
            .setProperty("transaction.timeout.ms", "900000") // the brokers' limit, so that no timeout ends a forgotten transaction
            .setRecordSerializer(KafkaRecordSerializationSchema.<String>builder()
                .setTopic(NAME + "-out")
                .setValueSerializationSchema(new SimpleStringSchema())
                .setPartitioner((String origin, byte[] key, byte[] value, String topic, int[] all) -> Integer.parseInt(origin.split(":")[0]))
                .build())
            .build();
        var environment = StreamExecutionEnvironment.getExecutionEnvironment(settings);
        environment.fromSource(source, WatermarkStrategy.noWatermarks(), "input").uid("input").sinkTo(sink).uid(System.getProperty("sinkUid"));
        return environment.getStreamGraph().getJobGraph();
    }

    /** Replaces a record with "PARTITION:OFFSET:". */
    private static class Origin implements KafkaRecordDeserializationSchema<String> {
        @Override
        public void deserialize(ConsumerRecord<byte[], byte[]> record, Collector<String> out) {
            out.collect(record.partition() + ":" + record.offset() + ":");
        }

        @Override
        public TypeInformation<String> getProducedType() {
            return Types.STRING;
        }
    }
}

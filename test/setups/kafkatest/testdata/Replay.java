import java.nio.ByteBuffer;
import java.nio.file.*;
import java.lang.reflect.Proxy;
import java.util.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.utils.Time;
import org.apache.kafka.common.utils.internals.LogContext;
import org.apache.kafka.coordinator.common.runtime.*;
import org.apache.kafka.coordinator.group.*;
import org.apache.kafka.coordinator.group.metrics.GroupCoordinatorMetrics;
import org.apache.kafka.coordinator.group.modern.share.ShareGroupConfig;
import org.apache.kafka.timeline.SnapshotRegistry;

/**
 * Replay loads a log into Kafka's group coordinator and describes groups. Its arguments are a file with one record on
 * each line, as KEY,VALUE in hex, and the group ids. It fails if Kafka would write a record with other bytes.
 */
public class Replay {
    @SuppressWarnings("unchecked")
    static <T> T unused(Class<?> type) {
        return (T) Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, (proxy, method, args) -> null);
    }

    public static void main(String[] args) throws Exception {
        var config = GroupCoordinatorConfig.fromProps(Map.of());
        var snapshots = new SnapshotRegistry(new LogContext());
        var shard = new GroupCoordinatorShard.Builder(config, new GroupConfigManager(config, ShareGroupConfig.fromProps(Map.of())))
            .withAuthorizerPlugin(Optional.empty()).withSnapshotRegistry(snapshots).withTime(Time.SYSTEM)
            .withTimer(unused(CoordinatorTimer.class)).withExecutor(unused(CoordinatorExecutor.class))
            .withCoordinatorMetrics(new GroupCoordinatorMetrics()).withTopicPartition(new TopicPartition("__consumer_offsets", 0))
            .build();
        var serde = new GroupCoordinatorRecordSerde();
        long offset = 0;
        for (String line : Files.readAllLines(Path.of(args[0]))) {
            String[] hex = line.split(",");
            byte[] key = HexFormat.of().parseHex(hex[0]), value = hex.length > 1 ? HexFormat.of().parseHex(hex[1]) : null;
            CoordinatorRecord record = serde.deserialize(ByteBuffer.wrap(key), value == null ? null : ByteBuffer.wrap(value));
            if (!Arrays.equals(key, serde.serializeKey(record)) || !Arrays.equals(value, serde.serializeValue(record))) {
                throw new IllegalStateException("Kafka writes other bytes for " + record);
            }
            shard.replay(offset++, -1, (short) -1, record);
        }
        snapshots.idempotentCreateSnapshot(offset);
        for (var group : shard.consumerGroupDescribe(List.of(args).subList(1, args.length), offset)) {
            System.out.println(group.groupId() + " " + group.errorCode() + " " + group.groupState() + " " + group.groupEpoch() + " " + group.assignmentEpoch());
            for (var m : group.members()) {
                System.out.println(group.groupId() + " " + m.memberId() + " " + m.instanceId() + " " + m.memberEpoch() + " " + m.memberType() + " " + m.subscribedTopicNames());
            }
        }
    }
}

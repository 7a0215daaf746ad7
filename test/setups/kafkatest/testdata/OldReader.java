import java.io.File;
import java.util.Arrays;
import kafka.coordinator.group.*;
import kafka.coordinator.transaction.*;
import org.apache.kafka.common.record.FileRecords;
import org.apache.kafka.common.record.Record;
import org.apache.kafka.common.utils.Time;

/**
 * OldReader decodes records with the methods that the coordinators of Kafka 3 call when they load a partition. Its
 * arguments are partition folders. For each record it prints: FOLDER OFFSET KEY-TYPE IS-TOMBSTONE read|skipped|fails,
 * separated by tabs.
 */
public class OldReader {
    static String readGroupRecord(Record record) {
        Object key = GroupMetadataManager.readMessageKey(record.key());
        if (key instanceof OffsetKey) {
            GroupMetadataManager.readOffsetMessageValue(record.value());
        } else if (key instanceof GroupMetadataKey group) {
            GroupMetadataManager.readGroupMessageValue(group.key(), record.value(), Time.SYSTEM);
        } else {
            return "skipped";
        }
        return "read";
    }

    static String readTransactionRecord(Record record) {
        Object key = TransactionLog.readTxnRecordKey(record.key());
        if (!(key instanceof TxnKey txn)) {
            return "skipped";
        }
        TransactionLog.readTxnRecordValue(txn.transactionalId(), record.value());
        return "read";
    }

    static String read(String folder, Record record) {
        try {
            return new File(folder).getName().startsWith("__consumer_offsets") ? readGroupRecord(record) : readTransactionRecord(record);
        } catch (RuntimeException e) {
            return "fails";
        }
    }

    public static void main(String[] folders) throws Exception {
        for (String folder : folders) {
            File[] segments = new File(folder).listFiles((dir, name) -> name.endsWith(".log"));
            Arrays.sort(segments);
            for (File segment : segments) {
                for (var batch : FileRecords.open(segment, false).batches()) {
                    if (batch.isControlBatch()) {
                        continue;
                    }
                    for (Record record : batch) {
                        System.out.printf("%s\t%d\t%d\t%b\t%s%n", folder, record.offset(), record.key().getShort(), !record.hasValue(), read(folder, record));
                    }
                }
            }
        }
    }
}

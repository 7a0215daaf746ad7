package rollback

import (
	"fmt"
	"slices"
	"strings"

	mv "github.com/kcoord/kcoord/metadataversion"
)

// steps says what to do before the rollback, in order.
func (s *Survey) steps() (steps []Text) {
	add := func(applies bool, format string, args ...any) {
		if applies {
			steps = append(steps, Text(fmt.Sprintf(format, args...)))
		}
	}
	loses := func(typePrefix string) bool {
		return slices.ContainsFunc(s.Losses, func(l Loss) bool {
			return strings.HasPrefix(l.Type, typePrefix) && l.key.what == mv.WholeRecord && l.Records > l.Superseded+l.Tombstones
		})
	}
	losesProducerFields := slices.ContainsFunc(s.Losses, func(l Loss) bool {
		return l.key.what&(mv.PreviousProducerID|mv.NextProducerID|mv.NextProducerEpoch|mv.ClientTransactionVersion) != 0
	})
	release, fails := s.target.Release, len(s.FailedPartitions) > 0

	add(len(s.Damaged) > 0, "Replace the damaged replicas with intact ones.")
	add(slices.ContainsFunc(s.FailedPartitions, func(f FailedPartition) bool { return f.log == mv.GroupLog }),
		"Save the offsets: copy the folders of __consumer_offsets. kcoord offsets import --from reads them.")
	add(fails && !s.stopsTolerant, "Roll back to Kafka %s instead, which can load all these partitions (KIP-915).", release.Tolerant())
	add(loses("ConsumerGroup"), "Restart the members of the consumer groups with group.protocol=classic. Their offsets stay, and so do those of empty groups.")
	add(loses("StreamsGroup"), "Stop the applications of the streams groups, and start them with group.protocol=classic. Their offsets stay.")
	add(loses("ShareGroup"), "Stop the consumers of the share groups, and delete these groups.")
	add(losesProducerFields && s.target.Levels[mv.TransactionVersion] == 0,
		"Run kafka-features.sh downgrade --feature transaction.version=0, and restart the transactional producers. This rewrites their records. The records of unused ids stay until they expire.")
	add(losesProducerFields && s.target.Levels[mv.TransactionVersion] > 0, "Stop the transactional producers between two transactions.")
	const compaction = "The cleaner leaves the active segment alone (segment.ms), and keeps tombstones for delete.retention.ms. Then run this check again."
	add(fails && !s.stopsTolerant, "Go on to Kafka %s only after %s has overwritten the records that stop the load, and every replica has compacted them. "+
		"A record whose type it does not know must be deleted before, with the present release. %s", release, release.Tolerant(), compaction)
	add(fails && s.stopsTolerant, "Delete the groups or offsets whose records stop the load, and wait until every replica has compacted them. %s", compaction)
	switch last := s.judge.last; {
	case s.from > last:
		add(true, "Lower metadata.version from %s to %s with kafka-features.sh, because Kafka %s does not start otherwise. "+
			"Kafka refuses that if the records of its controller have changed in between.", s.from, last, release)
	case s.from == 0:
		add(true, "Check that metadata.version, or inter.broker.protocol.version with ZooKeeper, is at most %s. Kafka %s does not start otherwise.", last, release)
	}
	return steps
}

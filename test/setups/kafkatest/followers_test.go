//go:build kafka && full

package kafkatest

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestRollbackReportReadsFollowers checks a cluster in which the leader has compacted a record that stops the load, and
// the follower has not. The follower may become the leader during the rollback.
func TestRollbackReportReadsFollowers(t *testing.T) {
	brokers := rig.NewBrokers(t, 2, rig.Settings{
		"offsets.topic.num.partitions": "2", "log.roll.ms": "1", "log.cleaner.backoff.ms": "100", "log.cleaner.min.cleanable.ratio": "0",
	})
	leader, follower := brokers[0], brokers[1]
	follower.Settings["log.cleaner.min.compaction.lag.ms"] = "3600000"
	brokers.Start()
	leader.CreateTopic("in", 1, 2)
	ctx, admin := t.Context(), kadm.NewClient(leader.Direct.Franz(t))
	var group string
	tries := 0
	rig.Await(t, "a group of the leader", func() bool {
		tries++
		group = fmt.Sprint("group-", tries)
		found := admin.FindGroupCoordinators(ctx, group)[group]
		return found.Err == nil && int(found.NodeID) == leader.ID
	})
	rig.Retry(t, "the commit", func() error { return leader.Direct.Commit(group, "in", 1) })
	deleted, err := admin.DeleteOffsets(ctx, group, kadm.TopicsSet{"in": {0: {}}})
	rig.Check(t, cmp.Or(err, deleted.Error()))
	// The cleaner leaves the active segment alone, so more tombstones must follow. Only this client id may write them.
	writer := leader.Direct.Franz(t, kgo.ClientID("__admin_client"), kgo.DisableIdempotentWrite())
	rig.Await(t, "the leader's compaction", func() bool {
		tombstone := &kgo.Record{Topic: "__consumer_offsets", Partition: int32(coordinator.ShardOf(group, 2)), Key: []byte("\x00\x02\x00\x05other")}
		rig.Check(t, writer.ProduceSync(ctx, tombstone).FirstErr())
		// The report of the folder may fail while the cleaner replaces a segment.
		out, _ := rig.Run(t, "downgrade", "--to", "3.4.0", "--source", leader.Settings["log.dirs"])
		return strings.Contains(out, "The records that were checked would lose nothing.")
	})

	gateway := rig.StartAlone(leader).Nodes[0]
	for _, source := range []rig.Address{leader.Direct, gateway.Address} {
		if r := checkRollback(t, "3.4.0", string(source)); r.findings()["OffsetCommitValue fails"] == 0 {
			t.Errorf("the report of %s lacks the follower's record: %+v", source, r)
		}
	}

	follower.Stop()
	out, _ := rig.Run(t, "downgrade", "--to", "4.4", "--source", string(leader.Direct))
	rig.Expect(t, out, `Cannot tell .*: cannot read all followers of __consumer_offsets, partitions 0[,-]1`)
}

//go:build kafka

package quorum

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestUndoAfterFailover lets Kafka's tool reset one group while another group expires. The next leader restores both.
func TestUndoAfterFailover(t *testing.T) {
	b := rig.Kafka(t)
	topic, c := b.NewTopic(), rig.StartQuorum(b, rig.Settings{"offsets.retention.check.interval.ms": "100"})
	admin := func(args ...string) (out string) {
		t.Helper()
		rig.Retry(t, strings.Join(args, " "), func() (err error) {
			out, err = c.Leader().Admin(args...)
			return err
		})
		return out
	}
	producer := c.Franz(t)
	for range 7 {
		rig.Check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr())
	}
	c.Commit(group, topic, 5)
	c.Do("a commit that expires at once", func(leader *rig.Node) error {
		req := &kmsg.OffsetCommitRequest{Version: 4, Group: "idle", Generation: -1, RetentionTimeMillis: 1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 3}}},
		}}
		resp, err := rig.Ask[*kmsg.OffsetCommitResponse](leader.Address, req)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	_, err := rig.Tool(t, "org.apache.kafka.tools.consumer.group.ConsumerGroupCommand", "--bootstrap-server", strings.Join(c.Seeds(), ","),
		"--group", group, "--all-topics", "--reset-offsets", "--to-latest", "--execute")
	rig.Check(t, err)
	expectOffset(t, c, topic, 7)
	rig.Await(t, "the expiry", func() bool { return c.Offset("idle", topic) < 0 })

	// A watch on a follower outlives the leader.
	member, leader := c.Join("watched"), c.Leader()
	watch := rig.Background(t, "watch", exec.Command(rig.Executable(t), "groups", "watch", member.Group, "--admin", c.Others(leader)[0].Settings["admin"]))
	rig.Await(t, "the watch", func() bool { return strings.Contains(watch.Log(), "Stable, generation 1") })
	leader.Kill()

	rig.Expect(t, admin("offsets", "history", group), `reset +`+topic+` +0 +5 +7 +.*client adminclient-\d+ at /127\.0\.0\.1`)
	admin("offsets", "undo", group, "--yes")
	expectOffset(t, c, topic, 5)

	rig.Expect(t, admin("groups", "deleted"), `idle +\S+ +expired`)
	admin("groups", "restore", "idle", "--yes")

	c.Do("the member leaves", func(leader *rig.Node) error {
		resp, err := rig.Ask[*kmsg.LeaveGroupResponse](leader.Address, &kmsg.LeaveGroupRequest{Group: member.Group, MemberID: member.ID})
		return errors.Join(err, kerr.ErrorForCode(resp.ErrorCode))
	})
	rig.Await(t, "the rebalance at the next leader", func() bool { return strings.Contains(watch.Log(), "generation 2 after") })
	if n := strings.Count(watch.Log(), "generation 1 after"); n != 1 {
		t.Errorf("the watch shows the first rebalance %d times:\n%s", n, watch.Log())
	}
	if got := c.Offset("idle", topic); got != 3 {
		t.Errorf("the restored group has offset %d, want 3", got)
	}
}

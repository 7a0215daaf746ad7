//go:build kafka

package kafkatest

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestKafkaLoadsConsumerGroups replays kcoord's log in Kafka's own coordinator. Both must describe the same groups.
func TestKafkaLoadsConsumerGroups(t *testing.T) {
	s := startSidecar(t)
	topic := s.newTopic("in").Name
	join := func(group, member string, change func(*kmsg.ConsumerGroupHeartbeatRequest)) {
		req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
		req.Version, req.Group, req.MemberID, req.RebalanceTimeoutMillis = 1, group, member, 300_000
		req.SubscribedTopicNames, req.Topics = []string{topic}, []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		if change != nil {
			change(req)
		}
		rig.Alone(s.Node).Do("a heartbeat of "+member, func(n *rig.Node) error {
			resp, err := rig.Ask[*kmsg.ConsumerGroupHeartbeatResponse](n.Address, req)
			return cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
		})
	}
	join("mixed", "plain", nil)
	join("mixed", "static", func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.InstanceID, r.RackID = new("i"), new("r") })
	join("mixed", "regex", func(r *kmsg.ConsumerGroupHeartbeatRequest) {
		r.SubscribedTopicNames, r.SubscribedTopicRegex, r.ServerAssignor = nil, new(topic+".*"), new("range")
	})
	join("mixed", "gone", nil)
	join("mixed", "gone", func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.MemberEpoch = -1 })
	joinClassic(t, s.Address, "migrated", topic)
	join("migrated", "new", nil)
	groups := []string{"mixed", "migrated"}

	// The regular expression is resolved in the background. Without heartbeats, nothing changes after that.
	rig.Await(t, "partitions for the regular expression", func() bool {
		join("mixed", "plain", nil)
		return slices.ContainsFunc(describeConsumers(t, s, "mixed")[0].Members, func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
			return m.MemberID == "regex" && len(m.TargetAssignment.TopicPartitions) > 0
		})
	})
	var want []string
	for _, g := range describeConsumers(t, s, groups...) {
		want = append(want, fmt.Sprintf("%s 0 %s %d %d", g.Group, g.State, g.Epoch, g.AssignmentEpoch))
		for _, m := range g.Members {
			want = append(want, fmt.Sprintf("%s %s %s %d %d %v", g.Group, m.MemberID, *cmp.Or(m.InstanceID, new("null")), m.MemberEpoch, m.MemberType, m.SubscribedTopics))
		}
	}
	s.Stop()
	log := consumerLog(t, s.Data())
	s.Start()

	out, err := rig.Tool(t, "testdata/Replay.java", append([]string{log}, groups...)...)
	rig.Check(t, err)
	if got := strings.Split(strings.TrimSpace(out), "\n"); !slices.Equal(slices.Sorted(slices.Values(got)), slices.Sorted(slices.Values(want))) {
		t.Errorf("Kafka describes\n%s\nand kcoord\n%s", out, strings.Join(want, "\n"))
	}
}

// joinClassic creates a stable classic group with one member.
func joinClassic(t *testing.T, a rig.Address, group, topic string) {
	req := rawclient.JoinRequest(group, "", 3*time.Minute)
	req.InstanceID, req.Protocols[0].Metadata = new("old"), (&kmsg.ConsumerMemberMetadata{Topics: []string{topic}}).AppendTo(nil)
	joined, err := rig.Ask[*kmsg.JoinGroupResponse](a, req)
	rig.Check(t, cmp.Or(err, kerr.ErrorForCode(joined.ErrorCode)))
	synced, err := rig.Ask[*kmsg.SyncGroupResponse](a, rawclient.SyncRequest(group, joined.MemberID, joined.Generation, joined.Members))
	rig.Check(t, cmp.Or(err, kerr.ErrorForCode(synced.ErrorCode)))
}

// consumerLog writes Kafka's records of all groups to a file for Replay.java. It fails if a type of record is missing.
func consumerLog(t *testing.T, data string) (file string) {
	b, err := pebblelog.Open(filepath.Join(data, "coordinator"), coordinator.Index, pebblelog.Options{IndexVersion: coordinator.IndexVersion})
	rig.Check(t, err)
	var lines []byte
	missing := []groupmeta.Type{
		groupmeta.TypeConsumerGroupMetadata, groupmeta.TypeConsumerGroupMemberMetadata, groupmeta.TypeConsumerGroupTargetAssignmentMetadata,
		groupmeta.TypeConsumerGroupTargetAssignmentMember, groupmeta.TypeConsumerGroupCurrentMemberAssignment, groupmeta.TypeConsumerGroupRegularExpression,
	}
	for id := range storage.ShardID(50) {
		log, err := b.Open(id, func(storage.Offset, error) {})
		rig.Check(t, err)
		rig.Check(t, log.Read(0, func(_ storage.Offset, r storage.Record) error {
			if ownership.IsPrivate(r.Key) {
				return nil
			}
			typ, err := groupmeta.TypeOfKey(r.Key)
			missing = slices.DeleteFunc(missing, func(m groupmeta.Type) bool { return m == typ })
			lines = fmt.Appendf(lines, "%x,%x\n", r.Key, r.Value)
			return err
		}))
	}
	file = filepath.Join(t.TempDir(), "log")
	rig.Check(t, errors.Join(b.Close(), os.WriteFile(file, lines, 0o600)))
	if len(missing) > 0 {
		t.Errorf("the log lacks the types %v", missing)
	}
	return file
}

func describeConsumers(t *testing.T, s *sidecar, groups ...string) []kmsg.ConsumerGroupDescribeResponseGroup {
	resp, err := rig.Ask[*kmsg.ConsumerGroupDescribeResponse](s.Address, &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: groups})
	rig.Check(t, err)
	return resp.Groups
}

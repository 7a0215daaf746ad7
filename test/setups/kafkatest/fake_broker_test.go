//go:build kafka

package kafkatest

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestAnswersOfTheFakeBroker gives Kafka the state of the fake broker's sample, and expects the same answers.
func TestAnswersOfTheFakeBroker(t *testing.T) {
	t.Parallel()
	settings := rig.Settings{
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1", "group.initial.rebalance.delay.ms": "0",
		"share.coordinator.state.topic.num.partitions": "1", "share.coordinator.state.topic.replication.factor": "1", "share.coordinator.state.topic.min.isr": "1",
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found": "true",
		"group.coordinator.append.linger.ms": "100", // so that a row always fails if it depends on an unfinished write
	}
	for _, groupType := range []string{cluster.ConsumerGroup, cluster.StreamsGroup, cluster.ShareGroup} { // the members send no heartbeats
		settings["group."+groupType+".session.timeout.ms"] = strconv.Itoa(sampleTimeout)
		settings["group."+groupType+".max.session.timeout.ms"] = strconv.Itoa(sampleTimeout)
	}
	brokers := rig.StartBrokers(t, 1, settings)
	k, sample := sampleKafka{t, brokers[0].Direct}, clustertest.Sample()
	var restricted []rig.Right
	for name, topic := range sample.Topics {
		brokers[0].CreateTopic(name, topic.Partitions, 1)
		if topic.IsHidden {
			restricted = append(restricted, rig.OnTopic(name, kmsg.ACLOperationAll))
		}
	}
	k.awaitCoordinators()
	for id, g := range sample.Groups {
		k.create(id, g, sample.Offsets[id].Sorted())
		if g.IsDenied {
			restricted = append(restricted, rig.OnGroup(id, kmsg.ACLOperationAll))
		}
	}
	// A resource with an ACL is closed to all other users.
	acls := &rig.Secured{Brokers: brokers}
	acls.Grant(t, "other", restricted...)
	defer acls.Revoke(t, "other")
	clustertest.CheckAnswers(t, k)
}

// sampleTimeout outlasts the test. It is in milliseconds.
const sampleTimeout = 900_000

// sampleKafka creates the groups of the sample in Kafka.
type sampleKafka struct {
	t       *testing.T
	address rig.Address
}

// Request implements kmsg.Requestor. It keeps the version of the request.
func (k sampleKafka) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	return rig.Ask[kmsg.Response](k.address, req)
}

func (k sampleKafka) check(err error, code int16) {
	k.t.Helper()
	rig.Check(k.t, cmp.Or(err, kerr.ErrorForCode(code)))
}

func (k sampleKafka) awaitCoordinators() {
	for _, kind := range []entity.Kind{entity.Group, entity.Txn} {
		rig.Retry(k.t, "the coordinator of a "+kind.String(), func() error {
			_, findErr := k.Request(k.t.Context(), &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorType: int8(kind), CoordinatorKey: "missing"})
			found, err := cluster.LookUp(k.t.Context(), k, kind, []string{"missing"})
			return cmp.Or(findErr, err, found["missing"].Err)
		})
	}
}

func (k sampleKafka) create(id string, g clustertest.Group, offsets []cluster.Offset) {
	for _, o := range offsets {
		resp, err := rig.Ask[*kmsg.OffsetCommitResponse](k.address, &kmsg.OffsetCommitRequest{Version: 9, Group: id, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: o.Topic, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: o.Partition, Offset: o.Offset}}},
		}})
		rig.Check(k.t, err)
		rig.Check(k.t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
		if g.HasPending {
			k.addPending(id, o)
		}
	}
	switch {
	case g.Type != cluster.ClassicGroup:
		k.heartbeat(id, g, 0)
		if len(g.Members) == 0 {
			k.heartbeat(id, g, -1)
		}
	case g.ProtocolType != "":
		k.joinClassic(id, g)
	}
}

// addPending needs no open transaction, because the rig's brokers do not verify transactions.
func (k sampleKafka) addPending(id string, o cluster.Offset) {
	resp, err := rig.Ask[*kmsg.TxnOffsetCommitResponse](k.address, &kmsg.TxnOffsetCommitRequest{
		Version: 3, TransactionalID: "x", Group: id, ProducerID: 7, Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: o.Topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: o.Partition, Offset: o.Offset + 1}}},
		},
	})
	rig.Check(k.t, err)
	rig.Check(k.t, kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

// joinClassic lets a member join. It leaves again if the sample's group is empty.
func (k sampleKafka) joinClassic(id string, g clustertest.Group) {
	joined, err := rig.Ask[*kmsg.JoinGroupResponse](k.address, &kmsg.JoinGroupRequest{
		Version: 3, Group: id, SessionTimeoutMillis: sampleTimeout, RebalanceTimeoutMillis: sampleTimeout, ProtocolType: g.ProtocolType,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: (&kmsg.ConsumerMemberMetadata{Topics: []string{g.Topic}}).AppendTo(nil)}},
	})
	k.check(err, joined.ErrorCode)
	synced, err := rig.Ask[*kmsg.SyncGroupResponse](k.address, &kmsg.SyncGroupRequest{Version: 3, Group: id, MemberID: joined.MemberID, Generation: joined.Generation})
	k.check(err, synced.ErrorCode)
	if len(g.Members) == 0 {
		left, err := rig.Ask[*kmsg.LeaveGroupResponse](k.address, &kmsg.LeaveGroupRequest{Version: 2, Group: id, MemberID: joined.MemberID})
		k.check(err, left.ErrorCode)
	}
}

// heartbeat lets a member join with the epoch 0, or leave with -1.
func (k sampleKafka) heartbeat(id string, g clustertest.Group, epoch int32) {
	topics := []string{g.Topic}
	switch g.Type {
	case cluster.ConsumerGroup:
		rig.Retry(k.t, "the assignment of "+id, func() error { // only an assigned topic hides the group's members
			resp, err := rig.Ask[*kmsg.ConsumerGroupHeartbeatResponse](k.address, &kmsg.ConsumerGroupHeartbeatRequest{
				Version: 1, Group: id, MemberID: "m", MemberEpoch: epoch, RebalanceTimeoutMillis: sampleTimeout,
				SubscribedTopicNames: topics, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
			})
			k.check(err, resp.ErrorCode)
			if epoch == 0 && (resp.Assignment == nil || len(resp.Assignment.Topics) == 0) {
				return errors.New("it is empty")
			}
			return nil
		})
	case cluster.StreamsGroup:
		req := &kmsg.StreamsGroupHeartbeatRequest{Group: id, MemberID: "m", MemberEpoch: epoch, RebalanceTimeoutMillis: sampleTimeout}
		if epoch == 0 {
			none := []kmsg.TaskIDs{}
			req.ProcessID, req.ActiveTasks, req.StandbyTasks, req.WarmupTasks = new("p"), none, none, none
			req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
				Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: topics}},
			}
		}
		resp, err := rig.Ask[*kmsg.StreamsGroupHeartbeatResponse](k.address, req)
		k.check(err, resp.ErrorCode)
	case cluster.ShareGroup:
		resp, err := rig.Ask[*kmsg.ShareGroupHeartbeatResponse](k.address, &kmsg.ShareGroupHeartbeatRequest{
			Version: 1, GroupID: id, MemberID: "m", MemberEpoch: epoch, SubscribedTopicNames: topics,
		})
		k.check(err, resp.ErrorCode)
	}
}

//go:build kafka

package adoption

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// askCoordinator sends a request as clients do: it finds the coordinator, and finds it again after an error about it.
func askCoordinator[R kmsg.Response](t *testing.T, seed rig.Address, group string, req kmsg.Request, code func(R) int16) (resp R, result error) {
	t.Helper()
	rig.Retry(t, "the coordinator of "+group, func() error {
		found, err := rig.Ask[*kmsg.FindCoordinatorResponse](seed, &kmsg.FindCoordinatorRequest{CoordinatorKey: group})
		if err := cmp.Or(err, kerr.ErrorForCode(found.ErrorCode)); err != nil {
			return err
		}
		if resp, err = rig.Ask[R](rig.Address(fmt.Sprint(found.Host, ":", found.Port)), req); err != nil {
			return err
		}
		if result = kerr.ErrorForCode(code(resp)); kerr.IsRetriable(result) {
			return result
		}
		return nil
	})
	return resp, result
}

func joinStreamsGroup(t *testing.T, seed rig.Address, group, topic string) error {
	t.Helper()
	none := []kmsg.TaskIDs{}
	_, err := askCoordinator(t, seed, group, &kmsg.StreamsGroupHeartbeatRequest{
		Group: group, MemberID: "m", RebalanceTimeoutMillis: 60_000, ProcessID: new("p"), ActiveTasks: none, StandbyTasks: none, WarmupTasks: none,
		Topology: &kmsg.StreamsGroupHeartbeatRequestTopology{
			Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{topic}}},
		},
	}, func(r *kmsg.StreamsGroupHeartbeatResponse) int16 { return r.ErrorCode })
	return err
}

func describeStreamsGroup(t *testing.T, seed rig.Address, group string) error {
	t.Helper()
	_, err := askCoordinator(t, seed, group, &kmsg.StreamsGroupDescribeRequest{Groups: []string{group}},
		func(r *kmsg.StreamsGroupDescribeResponse) int16 { return r.Groups[0].ErrorCode })
	return err
}

func joinShareGroup(t *testing.T, seed rig.Address, group, topic string) error {
	t.Helper()
	req := &kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: group, MemberID: "m", SubscribedTopicNames: []string{topic}}
	_, err := askCoordinator(t, seed, group, req, func(r *kmsg.ShareGroupHeartbeatResponse) int16 { return r.ErrorCode })
	return err
}

// consumerHeartbeat joins a consumer group with epoch 0, and leaves it with epoch -1.
func consumerHeartbeat(t *testing.T, seed rig.Address, group, topic string, epoch int32) error {
	t.Helper()
	_, err := askCoordinator(t, seed, group, &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: group, MemberID: "m", MemberEpoch: epoch, RebalanceTimeoutMillis: 60_000, SubscribedTopicNames: []string{topic},
		Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}, func(r *kmsg.ConsumerGroupHeartbeatResponse) int16 { return r.ErrorCode })
	return err
}

func expectNotFound(t *testing.T, action string, err error) {
	t.Helper()
	if err != kerr.GroupIDNotFound { //nolint:errorlint // it comes from an error code
		t.Errorf("%s: got %v, want GROUP_ID_NOT_FOUND", action, err)
	}
}

func TestBrokerGroupsThroughAGateway(t *testing.T) {
	gw := startGateway(t, nil)
	checkBrokerGroups(t, gw.broker, rig.Alone(gw.Node), gw.CrashAndRestart)
}

func TestBrokerGroupsThroughAQuorum(t *testing.T) {
	broker := sharedBrokers()[0].For(t)
	quorum := rig.StartQuorum(broker, quickGroups(nil))
	checkBrokerGroups(t, broker, quorum, quorum.CrashAndRestartLeader)
}

// checkBrokerGroups uses several names, so that kcoord and the brokers choose different coordinators for some. The
// function crash makes kcoord forget which names the broker owns.
func checkBrokerGroups(t *testing.T, broker *rig.Broker, c *rig.Cluster, crash func()) {
	topic, seed := nameOf(t), c.Nodes[len(c.Nodes)-1].Address
	broker.CreateTopic(topic, 1, 1)
	var streamsGroups []string
	for i := range 4 {
		fresh, stopped, live := fmt.Sprint(topic, "-fresh-", i), fmt.Sprint(topic, "-stopped-", i), fmt.Sprint(topic, "-live-", i)
		expectNotFound(t, "describing a missing group", describeStreamsGroup(t, seed, fresh))
		rig.Check(t, joinStreamsGroup(t, seed, fresh, topic))

		c.Commit(stopped, topic, 7)
		expectNotFound(t, "turning a classic group into a share group", joinShareGroup(t, seed, stopped, topic))
		rig.Check(t, joinStreamsGroup(t, seed, stopped, topic))
		resp, err := askCoordinator(t, broker.Direct, stopped, &kmsg.OffsetFetchRequest{Version: 7, Group: stopped},
			func(r *kmsg.OffsetFetchResponse) int16 { return r.ErrorCode })
		rig.Check(t, err)
		if len(resp.Topics) != 1 || resp.Topics[0].Partitions[0].Offset != 7 {
			t.Errorf("the broker has these offsets of %s: %+v", stopped, resp.Topics)
		}
		streamsGroups = append(streamsGroups, fresh, stopped)

		rig.Check(t, consumerHeartbeat(t, seed, live, topic, 0))
		expectNotFound(t, "joining a consumer group as a streams member", joinStreamsGroup(t, seed, live, topic))
		expectNotFound(t, "joining a consumer group as a share member", joinShareGroup(t, seed, live, topic))
		rig.Check(t, consumerHeartbeat(t, seed, live, topic, -1))
		expectNotFound(t, "turning a consumer group into a streams group", joinStreamsGroup(t, seed, live, topic))
	}
	shareGroup := topic + "-share"
	shareRecords(t, broker, c, shareGroup)

	crash()
	for _, group := range streamsGroups {
		expectNotFound(t, "joining a streams group as a consumer", consumerHeartbeat(t, seed, group, topic, 0))
		rig.Check(t, describeStreamsGroup(t, seed, group))
	}
	expectNotFound(t, "joining a share group as a consumer", consumerHeartbeat(t, seed, shareGroup, topic, 0))
}

// shareRecords waits until a share consumer has got records from all partitions of a new topic.
func shareRecords(t *testing.T, broker *rig.Broker, c *rig.Cluster, group string) {
	t.Helper()
	const partitions = 3
	broker.CreateTopic(group, partitions, 1)
	producer, consumer := c.Franz(t, kgo.RecordPartitioner(kgo.ManualPartitioner())), c.Franz(t, kgo.ShareGroup(group), kgo.ConsumeTopics(group))
	defer consumer.Close()
	seen := map[int32]bool{}
	rig.Retry(t, "records of each partition", func() error {
		for p := range int32(partitions) { // the group begins at the end of each partition
			rig.Check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: group, Partition: p}).FirstErr())
		}
		fetches := consumer.PollFetches(nil) //nolint:staticcheck // without a context, franz-go does not wait
		fetches.EachRecord(func(r *kgo.Record) { seen[r.Partition] = true })
		if len(seen) < partitions {
			return fmt.Errorf("they have come from %v, errors: %v", seen, fetches.Errors())
		}
		return nil
	})
}

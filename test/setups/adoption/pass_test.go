//go:build kafka

package adoption

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/livegroup"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// beginAtBroker returns a group whose only member uses franz-go and bypasses kcoord. Later members connect to the node.
func beginAtBroker(t *testing.T, broker *rig.Broker, node *rig.Node, p rig.Protocol) *livegroup.Group {
	t.Helper()
	seeds := rig.Alone(&rig.Node{Address: broker.Direct})
	g := livegroup.New(t, broker, seeds)
	g.Join(p, "franz")
	g.AwaitProgress()
	seeds.Nodes[0] = node
	return g
}

// TestGroupOfTheBrokerPassesThrough moves the members behind kcoord one after the other, as in a rolling restart.
func TestGroupOfTheBrokerPassesThrough(t *testing.T) {
	for _, p := range []rig.Protocol{rig.Classic, rig.Consumer} {
		t.Run(string(p), func(t *testing.T) {
			gw := startGateway(t, nil)
			g := beginAtBroker(t, gw.broker, gw.Node, p)
			g.Join(p, "java", "librdkafka")
			g.AwaitProgress()
			g.Leave(p, "franz")
			g.Join(p, "franz")
			g.AwaitProgress()

			g.During(func() { moveCoordinator(t, gw.broker, g.ID) })
			g.AwaitProgress()
			expectListedOnce(t, gw.Address, g.ID)
			g.Leave(p, livegroup.Libraries...)
		})
	}
}

func TestGroupOfTheBrokerPassesThroughAFollower(t *testing.T) {
	broker := sharedBrokers()[0].For(t)
	quorum := rig.StartQuorum(broker, quickGroups(nil))
	var usual *rig.Node // serves the port of the group's broker
	admin := kadm.NewClient(broker.Direct.Franz(t))
	rig.Retry(t, "the group's broker", func() error {
		found := admin.FindGroupCoordinators(t.Context(), t.Name())[t.Name()]
		if found.Err == nil {
			usual = quorum.Nodes[int(found.NodeID)%len(quorum.Nodes)]
		}
		return found.Err
	})
	leader, follower := quorum.Others(usual)[0], quorum.Others(usual)[1]
	if quorum.Leader() != leader {
		quorum.Admin("quorum", "transfer", fmt.Sprint(leader.ID))
	}
	g := beginAtBroker(t, broker, follower, rig.Classic)
	g.Join(rig.Classic, "librdkafka")
	g.AwaitProgress()
	expectListedOnce(t, follower.Address, g.ID)

	// Version 0 reaches the group's broker from any port, by way of the leader.
	resp, err := rig.Ask[*kmsg.OffsetFetchResponse](follower.Address, &kmsg.OffsetFetchRequest{
		Group: g.ID, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: g.Subscription, Partitions: []int32{0}}},
	})
	rig.Check(t, err)
	if resp.Topics[0].Partitions[0].Offset <= 0 {
		t.Errorf("OffsetFetch in version 0: %+v", resp)
	}

	g.During(usual.Kill) // the broker gets another address, without an election
	g.AwaitProgress()
	quorum.Start()
	g.During(leader.Kill)
	g.AwaitProgress()
	g.Leave(rig.Classic, "franz", "librdkafka")
}

// moveCoordinator makes another broker the leader of a group's partition of __consumer_offsets.
func moveCoordinator(t *testing.T, broker *rig.Broker, group string) {
	t.Helper()
	const topic = "__consumer_offsets"
	admin := kadm.NewClient(broker.Direct.Franz(t))
	before := admin.FindGroupCoordinators(t.Context(), group)[group]
	topics, err := admin.ListTopicsWithInternal(t.Context(), topic)
	rig.Check(t, errors.Join(before.Err, err))
	var assignments kadm.AlterPartitionAssignmentsReq
	var partitions kadm.TopicsSet
	for _, p := range topics[topic].Partitions {
		replicas := slices.Clone(p.Replicas)
		for replicas[0] == p.Leader {
			replicas = append(replicas[1:], replicas[0])
		}
		assignments.Assign(topic, p.Partition, replicas)
		partitions.Add(topic, p.Partition)
	}
	_, err = admin.AlterPartitionAssignments(t.Context(), assignments)
	rig.Check(t, err)
	rig.Retry(t, "another coordinator", func() error {
		_, err := admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, partitions)
		found, findErr := rig.Ask[*kmsg.FindCoordinatorResponse](broker.Direct, &kmsg.FindCoordinatorRequest{CoordinatorKey: group})
		if findErr != nil || found.ErrorCode != 0 || found.NodeID == before.NodeID {
			return errors.Join(err, findErr, fmt.Errorf("broker %d still coordinates", before.NodeID))
		}
		return nil
	})
}

// expectListedOnce asks each broker in the client's Metadata, as admin clients do.
func expectListedOnce(t *testing.T, at rig.Address, group string) {
	t.Helper()
	client := at.Franz(t)
	rig.Retry(t, "one listing of the group", func() error {
		count := 0
		for _, shard := range client.RequestSharded(t.Context(), kmsg.NewPtrListGroupsRequest()) {
			if shard.Err != nil {
				return shard.Err
			}
			for _, g := range shard.Resp.(*kmsg.ListGroupsResponse).Groups {
				if g.Group == group {
					count++
				}
			}
		}
		if count != 1 {
			return fmt.Errorf("it is listed %d times", count)
		}
		return nil
	})
}

//go:build kafka

package adoption

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestLateCommitOfStaticMember sends a TxnOffsetCommit that a static member has built before a give-back made it join
// the broker's group. The member must get an abortable error. A member that a duplicate has replaced stays fenced.
func TestLateCommitOfStaticMember(t *testing.T) {
	settings := rig.Settings{"broker.transactional.ids": ".*-broker"}
	t.Run("alone", func(t *testing.T) {
		g := startGateway(t, settings)
		testLateCommit(t, g.broker, g.Node)
	})
	t.Run("follower", func(t *testing.T) {
		broker := sharedBrokers()[0].For(t)
		quorum := rig.StartQuorum(broker, quickGroups(settings))
		testLateCommit(t, broker, quorum.Others(quorum.Leader())[0])
	})
}

func testLateCommit(t *testing.T, broker *rig.Broker, node *rig.Node) {
	broker.CreateTopic(nameOf(t), 1, 1)
	client := node.Franz(t, append(rig.FranzRetries(), kgo.MaxVersions(kversion.V4_0_0()))...) // TxnOffsetCommit 5 names its topics
	m := staticMember{t: t, node: node, client: client, group: nameOf(t)}
	rig.Retry(t, "the member to join at kcoord", m.join)
	drained := m

	moved := make(chan error, 1)
	go func() {
		_, err := node.Admin("groups", "give-back", m.group, "--yes")
		moved <- err
	}()
	rig.Await(t, "the removal of the member", func() bool { return errors.Is(m.join(), kerr.UnknownMemberID) })
	rig.Check(t, <-moved)
	m.id = ""
	joining := m
	rig.Retry(t, "the member to join at the broker", m.join)
	drained.expectCommit("the member id from before the give-back", kerr.UnknownMemberID)
	joining.expectCommit("no member id", kerr.UnknownMemberID)

	duplicate := joining
	rig.Retry(t, "the duplicate to join", duplicate.join)
	m.expectCommit("the member that the duplicate has replaced", kerr.FencedInstanceID)
	duplicate.expectCommit("the duplicate", nil)
}

// staticMember is the only member of a classic group. Its instance id and its topic have the group's name.
type staticMember struct {
	t          *testing.T
	node       *rig.Node
	client     *kgo.Client
	group, id  string
	generation int32
}

func (m *staticMember) join() error {
	join := rawclient.JoinRequest(m.group, m.id, 3*time.Minute)
	join.InstanceID = &m.group
	joined, err := join.RequestWith(m.t.Context(), m.client)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(joined.ErrorCode); err != nil {
		return err
	}
	m.id, m.generation = joined.MemberID, joined.Generation
	synced, err := rawclient.SyncRequest(m.group, m.id, m.generation, joined.Members).RequestWith(m.t.Context(), m.client)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(synced.ErrorCode)
}

// expectCommit sends an offset in a transaction of kcoord, and in one of the broker.
func (m *staticMember) expectCommit(sender string, want error) {
	m.t.Helper()
	for _, owner := range []string{"kcoord", "broker"} {
		name := m.group + "-" + sender + "-" + owner
		id, epoch, err := m.node.Franz(m.t, append(rig.FranzRetries(), kgo.TransactionalID(name))...).ProducerID(m.t.Context())
		rig.Check(m.t, err)
		var got error
		rig.Retry(m.t, "a final answer to TxnOffsetCommit", func() error {
			resp, err := (&kmsg.TxnOffsetCommitRequest{
				TransactionalID: name, ProducerID: id, ProducerEpoch: epoch,
				Group: m.group, InstanceID: &m.group, MemberID: m.id, Generation: m.generation,
				Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: m.group, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 5}}}},
			}).RequestWith(m.t.Context(), m.client)
			if err != nil {
				return err
			}
			if got = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); kerr.IsRetriable(got) {
				return got
			}
			return nil
		})
		if !errors.Is(got, want) {
			m.t.Errorf("%s, transactional id at %s: got %v, want %v", sender, owner, got, want)
		}
	}
}

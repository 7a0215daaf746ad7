//go:build kafka && full

package securitytest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	brokers "github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// moveRights lets an account look up, mirror and move all names.
var moveRights = append([]rig.Right{
	rig.OnGroup("*", kmsg.ACLOperationRead), rig.OnGroup("*", kmsg.ACLOperationDelete), rig.OnGroup("*", kmsg.ACLOperationDescribeConfigs),
	rig.OnTransaction("*", kmsg.ACLOperationWrite), rig.OnCluster(kmsg.ACLOperationDescribeConfigs),
}, rig.AccountRights...)

func (n *node) ownsGroup(t *testing.T, group string) bool {
	return strings.Contains(n.ask(t, "groups", "list", "--owner", "kcoord"), group)
}

func commitWith(t *testing.T, cl *kgo.Client, group string, offset int64) {
	t.Helper()
	await(t, "a commit", func(ctx context.Context) error {
		return kadm.NewClient(cl).CommitAllOffsets(ctx, group, kadm.Offsets{commitTopic: {0: {Topic: commitTopic, At: offset, LeaderEpoch: -1}}})
	})
}

// TestOwnersInAQuorumOfSidecars begins with an account that may describe no group and no transactional id.
func TestOwnersInAQuorumOfSidecars(t *testing.T) {
	k := newCluster(t, 3, rig.Settings{"broker.session.timeout.ms": "60000"}).start(t)
	k.createTopics(t, 1, commitTopic)
	output := unique("output")
	k.createTopics(t, outputPartitions, output)
	nodes, alice := startQuorum(t, k.Brokers, sidecarSettings), withPlain.on("SIDECAR")
	leader := nodes[awaitLeader(t, nodes)]
	follower := nodes[(awaitLeader(t, nodes)+1)%len(nodes)]
	cl := alice.client(t, follower.at)
	const groups = 4 // one in each partition of __consumer_offsets, and so at each broker

	t.Run("hidden groups", func(t *testing.T) {
		for i := range groups {
			old, fresh := fmt.Sprint("old-", i), fmt.Sprint("fresh-", i)
			commitWith(t, k.superUser, old, 1000)
			if out, err := leader.Admin("groups", "describe", old); err == nil || !strings.Contains(fmt.Sprint(out, err), "lacks the right Describe") {
				t.Errorf("the admin API describes %s: %s, %v", old, out, err)
			}
			if offsets, err := kadm.NewClient(cl).FetchOffsets(testContext(t), old); offsets[commitTopic][0].At != 1000 {
				t.Errorf("%s has %v, %v", old, offsets, err)
			}
			commitWith(t, cl, fresh, 7)
			if !leader.ownsGroup(t, fresh) {
				t.Errorf("kcoord does not own %s", fresh)
			}
		}
		leader.awaitStatus(t, "ok, but kcoord's account lacks the right Describe on some groups")
	})

	t.Run("hidden transactions", func(t *testing.T) {
		want := map[string]int{}
		for i := range groups {
			id, ctx := fmt.Sprint("old-", i), testContext(t)
			_, _, err := withPlain.client(t, k.at, transactional(id)...).ProducerID(ctx)
			rig.Check(t, err)
			for _, id := range []string{id, fmt.Sprint("fresh-", i)} {
				p := alice.client(t, follower.at, transactional(id)...)
				rig.Check(t, errors.Join(p.BeginTransaction(), writeToAll(ctx, p, output, id), p.EndTransaction(ctx, kgo.TryCommit)))
				want[id] = outputPartitions
			}
		}
		k.awaitCommitted(t, output, want)
		if own := leader.ask(t, "txns", "list", "--owner", "kcoord"); strings.Contains(own, "old-") || strings.Count(own, "fresh-") != groups {
			t.Errorf("kcoord owns:\n%s", own)
		}
	})

	k.Grant(t, "kcoord", moveRights...)
	t.Run("client id", func(t *testing.T) {
		impostor := alice.client(t, follower.at, kgo.ClientID(brokers.ClientID))
		for i := range groups {
			group := fmt.Sprint("mirrored-", i)
			commitWith(t, impostor, group, 8)
			if !leader.ownsGroup(t, group) {
				t.Errorf("kcoord does not own %s", group)
			}
			await(t, "the mirror", func(ctx context.Context) error {
				if offsets, err := k.admin.FetchOffsets(ctx, group); offsets[commitTopic][0].At != 8 {
					return errors.Join(err, fmt.Errorf("the broker has %v", offsets))
				}
				return nil
			})
		}
	})
}

func TestRefusedRequestsChangeNoOwner(t *testing.T) {
	k := sharedCluster()
	k.createTopics(t, 1, commitTopic)
	n := start(t, k.accountSettings(k.userWith(t, moveRights...)))
	alice, bob := withPlain.connect(t, n.at), k.userWith(t, rig.OnGroup("*", kmsg.ACLOperationRead)).connect(t, n.at)
	commitWith(t, k.superUser, unique("first"), 1) // Kafka creates its topic now

	for name, c := range map[string]struct {
		client  *rawclient.Conn
		timeout int32
		want    *kerr.Error
	}{"denied": {bob, 60_000, kerr.TopicAuthorizationFailed}, "invalid": {alice, -1, kerr.InvalidRequest}} {
		join := func(group string) {
			req := kmsg.NewPtrStreamsGroupHeartbeatRequest()
			req.Group, req.MemberID, req.RebalanceTimeoutMillis, req.ProcessID = group, "m", c.timeout, new("p")
			req.Topology = &kmsg.StreamsGroupHeartbeatRequestTopology{
				Subtopologies: []kmsg.StreamsGroupHeartbeatRequestTopologySubtopology{{SubtopologyID: "0", SourceTopics: []string{commitTopic}}},
			}
			if code := exchange(t, c.client, req).(*kmsg.StreamsGroupHeartbeatResponse).ErrorCode; code != c.want.Code {
				t.Errorf("%s: the join gets %v", group, kerr.ErrorForCode(code))
			}
		}
		stored, fresh := unique(name+"-stored"), unique(name+"-fresh")
		awaitCommit(t, alice, stored, nil)
		join(stored)
		join(fresh)
		awaitCommit(t, alice, fresh, nil)
		for _, group := range []string{stored, fresh} {
			if !n.ownsGroup(t, group) {
				t.Errorf("kcoord does not own %s", group)
			}
		}
	}

	group, none := unique("flooded"), withPlain.as("none").connect(t, n.at)
	commitWith(t, k.superUser, group, 1)
	for i := range 64 {
		exchange(t, none, &kmsg.HeartbeatRequest{Version: 2, Group: group, MemberID: fmt.Sprintf("%032704d", i)})
	}
	member := &rawclient.Member{Group: group, ID: "member", Topics: []string{commitTopic}}
	rig.Check(t, rawclient.Stabilize(alice, []*rawclient.Member{member}))
	if out, err := n.Admin("groups", "take", group, "--dry-run"); err != nil {
		t.Errorf("refused heartbeats block the take: %s, %v", out, err)
	}
}

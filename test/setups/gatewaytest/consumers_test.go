//go:build kafka

package gatewaytest

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/helpers/livegroup"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// liveGroup is a group with its own kcoord.
type liveGroup struct {
	*livegroup.Group
	t      *testing.T
	broker *rig.Broker
	kcoord *rig.Cluster
}

// newLiveGroup starts one gateway or a quorum of three.
func newLiveGroup(t *testing.T, isQuorum bool) *liveGroup {
	brokers, _ := sharedBrokers()
	g := &liveGroup{t: t, broker: brokers[0].For(t)}
	if isQuorum {
		g.kcoord = rig.NewQuorum(g.broker, quickRebalances)
		rig.StartStatic(g.kcoord.Nodes)
	} else {
		g.kcoord = rig.Alone(rig.NewGateway(g.broker, quickRebalances))
		g.kcoord.Start()
	}
	g.Group = livegroup.New(t, g.broker, g.kcoord)
	return g
}

// TestConsumerProtocol runs Java, librdkafka and franz-go in one consumer group that subscribes to a regular expression.
// Neither a failover nor a crash of all nodes may cause a rebalance.
func TestConsumerProtocol(t *testing.T) { testConsumerProtocol(t, true) }

func testConsumerProtocol(t *testing.T, isQuorum bool) {
	g := newLiveGroup(t, isQuorum)
	g.Subscription = "^" + g.ID + "(-[0-9]+)?$"
	g.broker.CreateTopic(g.ID+"-other", 1, 1)
	g.Join(rig.Consumer, "java", "librdkafka", "franz")
	g.AwaitProgress()
	g.AddTopic(g.ID + "-2") // directly at the brokers
	before, epochs := g.AwaitProgress(), g.epochs()

	// The failover comes first. librdkafka needs its bootstrap servers for it, and may not return to them just after it
	// has used them.
	var faults []func()
	if isQuorum {
		faults = append(faults, func() { g.kcoord.Leader().Kill() })
	}
	faults = append(faults, func() { g.kcoord.Kill(); g.kcoord.Start() })
	for _, fault := range faults {
		fault()
		if after := g.AwaitProgress(); after.Changes != before.Changes {
			t.Fatalf("the members have rebalanced from %v to %v", before.Owners, after.Owners)
		}
		if after := g.epochs(); !maps.Equal(after, epochs) {
			t.Fatalf("the epochs have changed from %v to %v", epochs, after)
		}
	}
	g.Leave(rig.Consumer, "librdkafka")
	g.AwaitProgress()
	g.Leave(rig.Consumer, "java")
	g.AwaitProgress()
}

// epochs waits until the consumer group is stable, and returns the epochs by member id.
func (g *liveGroup) epochs() map[string]int32 {
	epochs := map[string]int32{}
	rig.Retry(g.t, "a stable group", func() error {
		client := g.kcoord.Leader().Franz(g.t) // an older client may know only the addresses of a dead gateway
		defer client.Close()
		groups, err := kadm.NewClient(client).DescribeConsumerGroups(g.t.Context(), g.ID)
		described := groups[g.ID]
		if err != nil || described.State != "Stable" {
			return fmt.Errorf("%+v: %w", described, err)
		}
		for _, m := range described.Members {
			epochs[m.MemberID] = m.MemberEpoch
		}
		return nil
	})
	return epochs
}

// TestMigration changes the protocol of a running group and changes it back, as two rolling restarts do.
func TestMigration(t *testing.T) { testMigration(newLiveGroup(t, false), "java", "franz") }

func testMigration(g *liveGroup, libraryNames ...string) {
	g.Join(rig.Classic, libraryNames...)
	g.AwaitProgress()
	migrate(g, libraryNames...)
}

// migrate restarts the members of a classic group with the consumer protocol, and then with the classic one.
func migrate(g *liveGroup, libraryNames ...string) {
	t := g.t
	rig.Classic.AwaitGroup(t, g.kcoord.Leader().Franz(t), g.ID)
	for _, step := range []struct{ from, to rig.Protocol }{{rig.Classic, rig.Consumer}, {rig.Consumer, rig.Classic}} {
		for i, l := range libraryNames {
			g.Leave(step.from, l)
			g.Join(step.to, l)
			g.AwaitProgress()
			if i == 0 { // the group has members of both protocols
				rig.Consumer.AwaitGroup(t, g.kcoord.Leader().Franz(t), g.ID)
				g.kcoord.Leader().Kill()
				g.kcoord.Start()
				g.AwaitProgress()
			}
		}
		step.to.AwaitGroup(t, g.kcoord.Leader().Franz(t), g.ID)
	}
}

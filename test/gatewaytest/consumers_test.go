//go:build kafka

package gatewaytest

import (
	"fmt"
	"maps"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/kcoord/kcoord/test/rig"
)

// TestConsumerProtocol runs Java, librdkafka and franz-go in one consumer group that subscribes to a regular expression.
// Neither a failover nor a crash of all nodes may cause a rebalance.
func TestConsumerProtocol(t *testing.T) { testConsumerProtocol(t, true) }

func testConsumerProtocol(t *testing.T, isQuorum bool) {
	g := newLiveGroup(t, isQuorum)
	g.subscription = "^" + g.id + "(-[0-9]+)?$"
	g.broker.CreateTopic(g.id+"-other", 1, 1)
	g.join(rig.Consumer, "java", "librdkafka", "franz")
	g.awaitProgress()
	g.addTopic(g.id + "-2") // directly at the brokers
	before, epochs := g.awaitProgress(), g.epochs()

	faults := []func(){func() { g.kcoord.Kill(); g.kcoord.Start() }}
	if isQuorum {
		faults = append(faults, func() { g.kcoord.Leader().Kill() })
	}
	for _, fault := range faults {
		fault()
		if after := g.awaitProgress(); after.changes != before.changes {
			t.Fatalf("the members have rebalanced from %v to %v", before.owners, after.owners)
		}
		if after := g.epochs(); !maps.Equal(after, epochs) {
			t.Fatalf("the epochs have changed from %v to %v", epochs, after)
		}
	}
	g.leave(rig.Consumer, "librdkafka")
	g.awaitProgress()
	g.leave(rig.Consumer, "java")
	g.awaitProgress()
}

// epochs waits until the consumer group is stable, and returns the epochs by member id.
func (g *liveGroup) epochs() map[string]int32 {
	epochs := map[string]int32{}
	rig.Retry(g.t, "a stable group", func() error {
		client := g.kcoord.Leader().Franz(g.t) // an older client may know only the addresses of a dead gateway
		defer client.Close()
		groups, err := kadm.NewClient(client).DescribeConsumerGroups(g.t.Context(), g.id)
		described := groups[g.id]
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
func TestMigration(t *testing.T) { testMigration(t, false, "java", "franz") }

func testMigration(t *testing.T, isQuorum bool, libraryNames ...string) {
	g := newLiveGroup(t, isQuorum)
	g.join(rig.Classic, libraryNames...)
	g.awaitProgress()
	rig.Classic.AwaitGroup(t, g.kcoord.Leader().Franz(t), g.id)
	for _, step := range []struct{ from, to rig.Protocol }{{rig.Classic, rig.Consumer}, {rig.Consumer, rig.Classic}} {
		for i, l := range libraryNames {
			g.leave(step.from, l)
			g.join(step.to, l)
			g.awaitProgress()
			if i == 0 { // the group has members of both protocols
				rig.Consumer.AwaitGroup(t, g.kcoord.Leader().Franz(t), g.id)
				g.kcoord.Leader().Kill()
				g.kcoord.Start()
				g.awaitProgress()
			}
		}
		step.to.AwaitGroup(t, g.kcoord.Leader().Franz(t), g.id)
	}
}

//go:build kafka && full

package gatewaytest

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestConsumerProtocolWithoutQuorum(t *testing.T) { testConsumerProtocol(t, false) }

// TestMigrationInQuorum lets each library be the first and the last to change its protocol.
func TestMigrationInQuorum(t *testing.T) {
	for _, order := range [][]string{{"java", "librdkafka", "franz"}, {"librdkafka", "franz", "java"}, {"franz", "java", "librdkafka"}} {
		t.Run(order[0], func(t *testing.T) { testMigration(newLiveGroup(t, true), order...) })
	}
}

// TestCooperativeMigration has a leader that uses librdkafka, and so puts user data into the assignments.
func TestCooperativeMigration(t *testing.T) {
	g := newLiveGroup(t, false)
	g.IsCooperative = true
	g.Join(rig.Classic, "librdkafka")
	g.AwaitProgress()
	g.Join(rig.Classic, "franz") // in this rebalance, librdkafka has earlier partitions to tell
	g.AwaitProgress()
	migrate(g, "franz", "librdkafka")
}

func TestJavaToolsWithConsumerProtocol(t *testing.T) { testJavaTools(t, rig.Consumer) }

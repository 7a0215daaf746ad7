//go:build kafka && full

package gatewaytest

import (
	"testing"

	"github.com/kcoord/kcoord/test/rig"
)

func TestConsumerProtocolWithoutQuorum(t *testing.T) { testConsumerProtocol(t, false) }

// TestMigrationInQuorum lets each library be the first and the last to change its protocol.
func TestMigrationInQuorum(t *testing.T) {
	for _, order := range [][]string{{"java", "librdkafka", "franz"}, {"librdkafka", "franz", "java"}, {"franz", "java", "librdkafka"}} {
		t.Run(order[0], func(t *testing.T) { testMigration(t, true, order...) })
	}
}

func TestJavaToolsWithConsumerProtocol(t *testing.T) { testJavaTools(t, rig.Consumer) }

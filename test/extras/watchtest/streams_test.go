//go:build kafka && full

package watchtest

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestStreamsGroup uses Kafka Streams with the protocol of KIP-1071, and with transactions.
func TestStreamsGroup(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	g, n := newGroup(t, b, "streams"), startWatch(b)
	classPath, err := rig.JavaClient(rig.KafkaVersion, "kafka-streams")
	rig.Check(t, err)
	cmd := rig.Java(t.Context(), classPath, "testdata/Reader.java", string(b.Direct), t.TempDir(), g.id)
	input, err := cmd.StdinPipe()
	rig.Check(t, err)
	rig.Background(t, "Streams", cmd)
	rig.AwaitOffsets(t, g.client(), g.id, records)
	g.expectChanges(n)
	rig.Expect(t, run(t, n, "groups", "describe", g.id), "streams protocol")
	rig.Expect(t, refusal(t, n, "offsets", "set", g.id, g.id+":0=1", "--yes"), "is in use")
	rig.Check(t, input.Close())

	g.reset(20) // succeeds once the member has left
	g.expectChanges(n, "reset 1000>20")
	g.undo(n, records)
	g.delete()
	g.restore(n)
	g.expectOffset(records)
	g.expectChanges(n, "reset 1000>20", "reset 20>1000 by kcoord", "group-deleted 1000>", "reset >1000 by kcoord")
	g.expectRebalances(n, "Streams")
}

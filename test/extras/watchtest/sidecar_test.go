//go:build kafka && full

package watchtest

import (
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// A watch polls through another kcoord, because __consumer_offsets has only the mirror's copies of that one's groups.
func TestWatchOfGateway(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	theirs := newGroup(t, b, "theirs")
	theirs.consume(100)
	gateway := rig.NewGateway(b, nil)
	gateway.Start()
	ours := newGroup(t, b, "ours").through(gateway.Address)
	ours.consume(100)

	n := rig.NewWatch(b, rig.Settings{"upstream": string(gateway.Address)})
	n.Start()
	for _, g := range []group{ours, theirs} {
		rig.Await(t, "the reason for the polls", func() bool {
			out, _ := n.Admin("groups", "history", g.id)
			return strings.Contains(out, "a kcoord sidecar or gateway answers")
		})
		run(t, n, "offsets", "reset", g.id, "--all-topics", "--to-earliest", "--yes")
		g.expectOffset(0)
		run(t, n, "offsets", "undo", g.id, "--yes")
		g.expectOffset(100)
	}
}

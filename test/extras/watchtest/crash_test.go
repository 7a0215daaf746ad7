//go:build kafka

package watchtest

import (
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// countdown resets a group again and again, each time to the next lower offset. So each event is unique.
type countdown struct {
	group
	at int64
}

func newCountdown(g group) *countdown {
	g.consume(records)
	return &countdown{group: g, at: records}
}

// during makes resets while a fault happens, and once more afterwards.
func (c *countdown) during(resets int, fault func()) {
	c.t.Helper()
	var offsets []int64
	for range resets {
		c.at--
		offsets = append(offsets, c.at)
	}
	c.reset(offsets[0])
	done := make(chan struct{})
	go func() {
		defer close(done)
		c.reset(offsets[1 : resets-1]...)
	}()
	defer func() { <-done }()
	fault()
	<-done
	c.reset(offsets[resets-1])
}

// expectEachOnce checks that the events form an unbroken chain. The history counts a flood of changes in one event.
func (c *countdown) expectEachOnce(n *rig.Node) {
	c.t.Helper()
	at := int64(records)
	for _, e := range c.changes(n) {
		next := at - int64(max(e.GetCount(), 1))
		if moves := e.GetChanges(); len(moves) != 1 || moves[0].GetBefore() != at || moves[0].GetAfter() != next || e.GetBy() != nil {
			c.t.Fatalf("%s follows offset %d:\n%s", summary(e), at, run(c.t, n, "offsets", "history", c.id, "--limit", "1000"))
		}
		at = next
	}
	if at != c.at {
		c.t.Fatalf("the history ends at offset %d, not at %d", at, c.at)
	}
}

// TestKilledWatch checks that no event is lost or repeated.
func TestKilledWatch(t *testing.T) {
	t.Parallel()
	b := sharedBroker(t)
	c, n := newCountdown(newGroup(t, b, "killed")), startWatch(b)
	for range 3 {
		c.during(50, func() {
			c.history(n) // makes kcoord read while the resets go on
			n.CrashAndRestart()
		})
		n.Kill()
		c.during(5, func() {})
		n.Start()
		c.expectEachOnce(n)
	}
	n.Stop()
	n.Start()
	c.expectEachOnce(n)
	c.expectRebalances(n, "reader")
}

package restore

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

func TestUndoAtAWholeSecond(t *testing.T) {
	reset := func(ms, from, to int64) history.Event {
		return history.Event{At: time.UnixMilli(ms), Kind: history.Reset, Changes: []history.Change{
			{Topic: "t", Before: history.Position{Offset: from}, After: history.Position{Offset: to}},
		}}
	}
	events, p := []history.Event{reset(1250, 90, 80), reset(60_100, 80, 70), reset(60_900, 70, 60)}, Partition{Topic: "t"}
	for _, c := range []struct {
		ms, offset int64
		candidates int
	}{{1000, 90, 0}, {1250, 90, 0}, {1251, 0, 0}, {2000, 0, 0}, {60_000, 0, 2}, {60_900, 70, 0}} {
		r := UndoAt(events, time.UnixMilli(c.ms), map[Partition]int64{p: 60})
		if r.Targets[p].Offset != c.offset || len(r.Candidates) != c.candidates {
			t.Errorf("at %d ms: got %+v, want the offset %d and %d candidates", c.ms, r, c.offset, c.candidates)
		}
	}
}

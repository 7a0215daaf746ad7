package plans

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/extras/history"
	"github.com/kcoord/kcoord/internal/extras/history/restore"
)

func TestUndoOfManyWarnsOfStart(t *testing.T) {
	start := time.Unix(10_000, 0)
	for _, c := range []struct {
		client string
		after  time.Duration
		warns  bool
	}{{"script", time.Minute, true}, {"script", -time.Minute, true}, {"script", time.Hour, false}, {"adminclient-1", time.Minute, false}} {
		e := history.Event{At: start.Add(c.after), Kind: history.Reset, IsCommit: true, By: history.Actor{ClientID: c.client}}
		if got := warnOfStart([]*restore.Batch{{Changes: []restore.GroupChange{{Group: "g", Event: e}}}}, start); len(got) > 0 != c.warns {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

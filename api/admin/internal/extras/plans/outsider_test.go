package plans

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

func TestAuthorOfLatestCommit(t *testing.T) {
	start := time.UnixMilli(1e12)
	at := func(second int) time.Time { return start.Add(time.Duration(second) * time.Second) }
	event := func(second int, from, to int64, by history.Actor) history.Event {
		e := history.Event{At: at(second), Kind: history.Reset, By: by, IsCommit: by.User == "", Changes: []history.Change{{Topic: "orders"}}}
		e.Changes[0].Before, e.Changes[0].After = history.Position{Offset: from}, history.Position{Offset: to, Committed: e.At}
		return e
	}
	operator, tool, job := history.Actor{User: "root"}, history.Actor{ClientID: "adminclient-1"}, history.Actor{ClientID: "job"}
	set := event(1, history.None, 100, operator)
	for name, c := range map[string]struct {
		events     []history.Event
		offset     int64
		knownSince time.Time
		want       author
	}{
		"an operator's first offsets":    {[]history.Event{event(9, history.None, 100, operator)}, 100, start, toolOrMember},
		"a tool's reset":                 {[]history.Event{set, event(9, 100, 5, tool)}, 5, start, toolOrMember},
		"a client that came only once":   {[]history.Event{set, event(9, 100, 5000, job)}, 5000, start, outsiderOrTool},
		"a commit without an event":      {[]history.Event{set}, 100, start, outsider},
		"the same, before this term":     {[]history.Event{set}, 100, at(10), outsiderOrTool},
		"a tool's reset before the term": {[]history.Event{set, event(9, 100, 5, tool)}, 5, at(10), toolOrMember},
	} {
		current := event(9, c.offset, c.offset, operator)
		current.Kind, current.At = history.Progress, at(11)
		if got := judgeLatestCommit(at(9), c.events, current, c.knownSince); got != c.want {
			t.Errorf("%s: got the author %d, want %d", name, got, c.want)
		}
	}
}

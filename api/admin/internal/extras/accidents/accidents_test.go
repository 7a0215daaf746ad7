package accidents

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/history"
)

type fixedLogs struct {
	ranges lag.Ranges
	err    error
}

func (l fixedLogs) Ranges(context.Context, []string) (lag.Ranges, error) { return l.ranges, l.err }

func TestHarmlessChanges(t *testing.T) {
	logs := lag.Ranges{"orders": {0: {TopicID: [16]byte{2}, Start: 300}}}
	for name, c := range map[string]struct {
		topic, detail string
		id            byte
		err           error
		want          bool
	}{
		"a reset":                 {topic: "orders"},
		"a deleted topic":         {topic: "gone", want: true},
		"a silent broker":         {topic: "gone", err: errors.New("timeout")},
		"a recreated topic":       {topic: "orders", id: 1, want: true},
		"an undo up to the start": {topic: "orders", detail: history.Undone.Phrase(), want: true},
	} {
		e := history.Event{Detail: c.detail, Changes: []history.Change{
			{Topic: c.topic, Before: history.Position{Offset: 80, TopicID: [16]byte{c.id}}, After: history.Position{Offset: 300}},
		}}
		if got := isHarmless(t.Context(), &e, newLogCache(fixedLogs{logs, c.err}, nil)); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// TestPassedStarts has a commit from 50 to 1000.
func TestPassedStarts(t *testing.T) {
	for name, c := range map[string]struct {
		earlier, now int64 // the start of the log
		source       history.Source
		want         string
	}{
		"nothing was deleted":          {},
		"seen just after the commit":   {now: 200, want: "200 false"},
		"seen before the commit":       {earlier: 200, now: 1200, want: "200 true"},
		"all records were lost":        {earlier: 1000, now: 1000, want: "1000 true"},
		"a purge after the commit":     {earlier: 50, now: 1000},
		"a deleted marker":             {earlier: 51, now: 51},
		"a purge between two polls":    {now: 900, source: history.BrokerPoll},
		"seen before the earlier poll": {earlier: 200, now: 200, source: history.BrokerPoll, want: "200 true"},
	} {
		tracker := New(nil)
		tracker.RememberStarts(lag.Ranges{"t": {0: {Start: c.earlier}}})
		e := history.Event{Source: c.source, Since: time.Now().Add(time.Minute), At: time.Now().Add(time.Hour), Changes: []history.Change{
			{Topic: "t", Before: history.Position{Offset: 50}, After: history.Position{Offset: 1000}},
		}}
		got := ""
		for _, s := range tracker.passedStarts(&e, lag.Ranges{"t": {0: {Start: c.now}}}) {
			got += fmt.Sprint(s.Offset, s.WasSeenBefore)
		}
		if got != c.want {
			t.Errorf("%s: %q, not %q", name, got, c.want)
		}
	}
}

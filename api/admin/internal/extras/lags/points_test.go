package lags

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/history"
)

func event(at int64, kind history.Kind, before, after int64) history.Event {
	return history.Event{At: time.UnixMilli(at), Kind: kind, Changes: []history.Change{
		{Topic: "t", Before: history.Position{Offset: before}, After: history.Position{Offset: after}},
	}}
}

func sample(at, offset int64) history.Event { return event(at, history.Progress, history.None, offset) }

func rebalance(at int64, members int) history.Event {
	return history.Event{At: time.UnixMilli(at), Kind: history.Rebalanced, Rebalance: &history.Rebalance{MemberCount: members}}
}

// TestPoints plots the range from 100 to 200 in steps of 20.
func TestPoints(t *testing.T) {
	for name, tc := range map[string]struct {
		spacing int64
		events  []history.Event
		want    string // time=offset
	}{
		"stalled since before the range":    {10, []history.Event{sample(5, 1)}, "100=1 120=1 140=1 160=1 180=1 200=1"},
		"one sample for each step":          {5, []history.Event{sample(170, 1), sample(175, 2), sample(181, 3), sample(186, 4), sample(200, 5)}, "170=1 181=3 200=5"},
		"thinned samples are no stall":      {50, []history.Event{sample(90, 1), sample(140, 2), sample(190, 3), sample(240, 4)}, "140=2 190=3"},
		"trimmed samples are no stall":      {5, []history.Event{sample(90, 1), sample(140, 2), sample(190, 3), sample(195, 4), sample(200, 5)}, "140=2 190=3 200=5"},
		"a stall ends":                      {10, []history.Event{sample(110, 1), sample(185, 2), sample(200, 3)}, "110=1 120=1 140=1 160=1 185=2 200=3"},
		"a reset":                           {10, []history.Event{sample(165, 8), event(170, history.Reset, 9, 0)}, "165=8 169=9 170=0 180=0 200=0"},
		"a consumer joins after a reset":    {60, []history.Event{event(110, history.Reset, 9, 0), rebalance(150, 1), rebalance(155, 2), sample(170, 9)}, "109=9 110=0 120=0 140=0 149=0 170=9 180=9 200=9"},
		"an outsider commits after a reset": {60, []history.Event{event(110, history.Reset, 9, 0), event(130, history.Committed, 0, 4), sample(170, 9)}, "109=9 110=0 120=0 129=0 130=4 170=9 180=9 200=9"},
		"a rebalance of a busy group":       {60, []history.Event{sample(110, 1), rebalance(150, 1), sample(170, 9)}, "110=1 170=9 180=9 200=9"},
		"the only commit since a sample":    {60, []history.Event{sample(150, 1), event(170, history.Committed, 1, 9)}, "150=1 160=1 169=1 170=9 180=9 200=9"},
		"a watched group is taken":          {60, []history.Event{sample(150, 3), event(170, history.Taken, history.None, 3)}, "150=3 160=3 169=3 170=3 180=3 200=3"},
		"a deletion":                        {10, []history.Event{sample(110, 8), event(130, history.GroupDeleted, 8, history.None)}, "110=8 120=8 129=8 130=-"},
		"given back":                        {10, []history.Event{event(170, history.GivenBack, 3, history.None)}, "169=3 170=3 180=3 200=3"},
		"taken from the broker":             {10, []history.Event{event(170, history.Taken, history.None, 3)}, "170=3 180=3 200=3"},
	} {
		p := plot{since: 100, until: 200, step: 20, isWatching: true, spacing: func(int64) int64 { return tc.spacing }}
		var got []string
		for _, point := range p.choose(tc.events) {
			text := "-"
			if o, ok := point.offsets[timeline.Partition{Topic: "t"}]; ok {
				text = fmt.Sprint(o.offset)
			}
			got = append(got, fmt.Sprint(point.at, "=", text))
		}
		if strings.Join(got, " ") != tc.want {
			t.Errorf("%s: %s, not %s", name, got, tc.want)
		}
	}
}

func TestPointsAreBounded(t *testing.T) {
	var events []history.Event
	for at := range int64(10_000) {
		events = append(events, event(1000*at, history.Rewind, at+1, at))
	}
	p := plot{until: 10_000_000, step: stepFor(10_000_000, maxSteps), spacing: func(int64) int64 { return 1000 }}
	if n := len(p.choose(events)); n > maxSteps+2*maxJumps+1 {
		t.Errorf("%d points", n)
	}
}

package lags

import (
	"slices"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/model/history"
)

func TestFindStanding(t *testing.T) {
	now := time.UnixMilli(1_800_000_000_000)
	var samples []history.Event
	for minutes := int64(3); minutes > 0; minutes-- {
		samples = append(samples, history.Event{At: now.Add(-time.Duration(minutes) * time.Minute), Changes: []history.Change{
			{Topic: "t", After: history.Position{Offset: 10 - minutes}}, {Topic: "t", Partition: 1, After: history.Position{Offset: 500}},
		}})
	}
	for offset, want := range map[int64]int32{500: 1, 501: 0} {
		late := []diagnosis.Partition{{Topic: "t", Offset: 10, Committed: now}, {Topic: "t", Number: 1, Offset: offset, Committed: now}}
		p, progress := findStanding(samples, late[0], slices.Values(late), now)
		if p.Number != want || progress.StillSince.Equal(samples[0].At) != (want == 1) {
			t.Errorf("at offset %d: %+v, %+v", offset, p, progress)
		}
	}
}

func TestRebalancesOfWorkers(t *testing.T) {
	now := time.Now()
	events := []history.Event{{At: now, Rebalance: &history.Rebalance{Joined: []string{"a"}}}, {At: now, Rebalance: &history.Rebalance{}}}
	if workers, consumers := recentRebalances(events, false, now), recentRebalances(events, true, now); len(workers) != 1 || len(consumers) != 2 {
		t.Errorf("%v and %v", workers, consumers)
	}
}

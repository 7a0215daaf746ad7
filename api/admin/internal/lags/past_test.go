package lags

import (
	"slices"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/history/restore"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/lag/diagnosis"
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

func TestMistakesInDeletedTopics(t *testing.T) {
	log := map[int32]lag.Range{0: {TopicID: [16]byte{2}}}
	logs := logsWith(lag.Ranges{"orders": log, "empty": log})
	var mistakes []restore.Mistake
	for _, c := range []history.Change{{Topic: "orders"}, {Topic: "gone"}, {Topic: "empty", Before: history.Position{TopicID: [16]byte{1}}}} {
		mistakes = append(mistakes, restore.Mistake{Result: restore.Result{Reverses: history.Event{Changes: []history.Change{c}}}})
	}
	got := nodeSource{logs: logs}.withoutDeletedTopics(t.Context(), mistakes, nil)
	if len(got) != 1 || got[0].Reverses.Changes[0].Topic != "orders" {
		t.Error(got)
	}
}

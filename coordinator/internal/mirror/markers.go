package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

const (
	markerPoll = 10 * time.Millisecond
	// A batch of changes waits shortMarkerWait for markers. Other rounds wait until longMarkerWait after the decision.
	shortMarkerWait, longMarkerWait = 100 * time.Millisecond, 3 * time.Second
)

// awaitMarkers waits for the commits whose offsets the rounds may have read, and stops the rounds whose commits still lack
// markers. If kcoord were lost now, the operator would abort the rest of these transactions, and their input would be
// skipped. Later commits do not matter, because the rounds have read their groups.
func (m *Mirror) awaitMarkers(ctx context.Context, all []*round, p purpose) {
	rounds := slices.DeleteFunc(slices.Clone(all), func(r *round) bool { return !r.needsBroker || len(r.Offsets) == 0 })
	if len(rounds) == 0 {
		return
	}
	began := time.Now()
	waiting, err := m.store.Committing()
	waiting = slices.DeleteFunc(waiting, func(c Commit) bool { return !slices.ContainsFunc(rounds, c.concerns) })
	isWorthWaiting := func(c Commit) bool {
		return time.Since(c.Decided).Abs() < longMarkerWait && (!p.isChange() || time.Since(began) < shortMarkerWait)
	}
	for err == nil && slices.ContainsFunc(waiting, isWorthWaiting) && wait.Sleep(ctx, markerPoll) == nil {
		var current []Commit
		current, err = m.store.Committing()
		decided := make(map[string]time.Time, len(current))
		for _, c := range current {
			decided[c.TransactionalID] = c.Decided
		}
		waiting = slices.DeleteFunc(waiting, func(c Commit) bool { return !c.Decided.Equal(decided[c.TransactionalID]) })
	}
	for _, r := range rounds {
		switch i := slices.IndexFunc(waiting, func(c Commit) bool { return c.concerns(r) }); {
		case err != nil:
			r.needsBroker, r.err = false, err
		case i >= 0 && p.isChange(): // no error yet
			r.needsBroker = false
		case i >= 0:
			r.needsBroker = false
			r.err = fmt.Errorf("the commit of the transactional id %q still lacks markers: see kcoord txns describe", waiting[i].TransactionalID)
		}
	}
}

func (c Commit) concerns(r *round) bool { return c.Concerns(r.id) }

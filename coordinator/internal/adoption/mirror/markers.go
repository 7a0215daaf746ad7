package mirror

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

const (
	markerPoll = 10 * time.Millisecond
	// The mirror stops waiting for a transaction's markers once the decision to commit is longMarkerWait old. The first attempt
	// to copy a client's change waits at most shortMarkerWait.
	shortMarkerWait, longMarkerWait = 100 * time.Millisecond, 3 * time.Second
)

// awaitMarkers waits for the markers of the committed transactions whose offsets the mirror may be about to copy to the broker.
// If such a transaction still lacks markers after the wait, its group is not copied in this round.
//
// Copying its offsets earlier could make consumers skip input. If kcoord were then lost, the operator would abort the rest of the
// transaction, but its offsets would stay at the broker. Transactions that commit during the wait do not matter, because the
// rounds have already read their groups' offsets.
func awaitMarkers(ctx context.Context, all []*round, p purpose, committing func() ([]Commit, error)) {
	rounds := slices.DeleteFunc(slices.Clone(all), func(r *round) bool { return !r.needsBroker || len(r.Offsets) == 0 })
	if len(rounds) == 0 {
		return
	}
	began := time.Now()
	waiting, err := committing()
	waiting = slices.DeleteFunc(waiting, func(c Commit) bool { return !slices.ContainsFunc(rounds, c.concerns) })
	isWorthWaiting := func(c Commit) bool {
		return time.Since(c.Decided).Abs() < longMarkerWait && (!p.isChange() || time.Since(began) < shortMarkerWait)
	}
	for err == nil && slices.ContainsFunc(waiting, isWorthWaiting) && wait.Sleep(ctx, markerPoll) == nil {
		var current []Commit
		current, err = committing()
		lacksMarkers := make(map[commitID]bool, len(current))
		for _, c := range current {
			lacksMarkers[c.id()] = true
		}
		waiting = slices.DeleteFunc(waiting, func(c Commit) bool { return !lacksMarkers[c.id()] })
	}
	for _, r := range rounds {
		switch i := slices.IndexFunc(waiting, func(c Commit) bool { return c.concerns(r) }); {
		case err != nil:
			r.needsBroker, r.err = false, err
		case i >= 0 && p.isChange(): // this is the first attempt to copy a change, so retry it later without reporting an error
			r.needsBroker = false
		case i >= 0:
			r.needsBroker, r.err = false, waiting[i].obstacle()
		}
	}
}

// commits is a result of Store.Committing.
type commits struct {
	all []Commit
	err error
}

// shareCommitting is like Store.Committing, but concurrent callers share one call, because each call asks all shards.
func (m *Mirror) shareCommitting() ([]Commit, error) {
	shared, ok := m.committing.Do(struct{}{}, func([]struct{}) (c commits) {
		c.all, c.err = m.store.Committing()
		return c
	})
	if !ok {
		return nil, errBatchPanicked
	}
	return slices.Clone(shared.all), shared.err
}

func (c Commit) concerns(r *round) bool { return c.Concerns(r.id) }

// commitID distinguishes the commits of one transactional id. Several can be unfinished at once, because an earlier commit may
// still wait to write markers to partitions that the brokers no longer list.
type commitID struct {
	transactionalID string
	decided         int64
}

func (c Commit) id() commitID { return commitID{c.TransactionalID, c.Decided.UnixMilli()} }

func (c Commit) obstacle() error {
	if len(c.Missing) == 0 {
		return fmt.Errorf("the commit of the transactional id %q still lacks markers: see kcoord txns describe", c.TransactionalID)
	}
	return fmt.Errorf("a commit of the transactional id %q lacks its marker in %s, which the brokers no longer list: %w", c.TransactionalID, c.Missing[0], errUnwrittenMarker)
}

var errUnwrittenMarker = errors.New("the mirror waits for at most transaction.max.timeout.ms")

package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/history/restore"
	"github.com/kcoord/kcoord/internal/lag/diagnosis"
)

// warnOfOutsider warns if a consumer that uses assign() seems to run. Such a consumer is no member, so only its commits show
// it.
func (o *offsets) warnOfOutsider(ctx context.Context, id string, committed time.Time) []string {
	n := o.node()
	if n == nil || !n.HasHistory() {
		return nil
	}
	if n.Watcher().Status().Problem != nil && time.Since(latestCommit(n, id, committed)) >= diagnosis.Late {
		return nil // each of many plans would wait for the watcher in vain
	}
	if syncWatcher(ctx, n, id, listPatience) != nil {
		return nil
	}
	committed = latestCommit(n, id, committed)
	if renewed, ok := o.renewals.Load(id); ok && !committed.After(renewed.(time.Time)) {
		return nil
	}
	age := max(time.Since(committed), 0)
	if age >= diagnosis.Late {
		return nil
	}
	events, err := readHistory(ctx, n, id, history.Query{Kinds: append([]history.Kind{history.Rebalanced}, restore.Evidence...), WithCurrent: true})
	if err != nil || len(events) == 0 || !isOutsiders(committed, events[:len(events)-1], events[len(events)-1]) {
		return nil
	}
	return []string{fmt.Sprintf("a consumer outside group %q seems to have committed %s ago: stop it if it still runs, or it will overwrite the plan's offsets",
		id, age.Round(time.Second))}
}

// isOutsiders reports whether a consumer outside the group has made the latest commit.
func isOutsiders(committed time.Time, events []history.Event, current history.Event) bool {
	committed = committed.Truncate(time.Millisecond) // as in the history
	isSince := func(e history.Event) bool {
		// The changes have the broker's own time, which may be ahead of the event's.
		return !e.At.Before(committed) || slices.ContainsFunc(e.Changes, func(c history.Change) bool { return !c.After.Committed.Before(committed) })
	}
	isFirst := len(events) == 1 && isSince(events[0])
	judged := restore.Judge(events, current, func([]string) map[restore.Partition]history.Position { return nil })
	return !isFirst && !slices.ContainsFunc(judged, func(e history.Event) bool {
		return isSince(e) && !slices.Contains([]history.Kind{history.Committed, history.Rewind, history.Jump}, e.Kind)
	})
}

// noteRenewal remembers the commit time of a plan that moved no offset. The history has no event for such a plan, so it
// would look like a consumer's commit. After a failover it does, for up to a minute.
func (o *offsets) noteRenewal(r group.SetOffsets) {
	n := o.node()
	if n == nil || !n.HasHistory() || slices.ContainsFunc(r.Changes, func(c group.OffsetChange) bool { return c.New != c.Expected }) {
		return
	}
	renewed := latestCommit(n, r.Group, time.Now())
	o.renewals.Store(r.Group, renewed)
	time.AfterFunc(diagnosis.Late, func() { o.renewals.CompareAndDelete(r.Group, renewed) })
}

// latestCommit returns the broker's time of a watched group's latest commit, and own for other groups.
func latestCommit(n *coordinator.Node, id string, own time.Time) time.Time {
	if found, isWatched := n.Watcher().Find(id); isWatched && !n.HasGroup(id) {
		return found.Committed
	}
	return own
}

package plans

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// warnOfOutsider warns if a consumer that uses assign() may be running. Such a consumer is not a member of the group, so it can
// be detected only by its commits.
func (pl *Planner) warnOfOutsider(ctx context.Context, id string, committed time.Time) []string {
	n := pl.Inspector.Node()
	if n == nil || !n.HasHistory() {
		return nil
	}
	if !n.HasGroup(id) && !catchUp(ctx, n, id, committed) {
		return nil
	}
	committed = latestCommit(n, id, committed)
	age := max(time.Since(committed), 0)
	applied, wasApplied := pl.commits.Load(id)
	isFromPlan := wasApplied && !committed.After(applied.(time.Time))
	if age >= diagnosis.Late || isFromPlan {
		return nil
	}
	events, err := inspect.ReadHistory(ctx, n, id, history.Query{Kinds: append([]history.Kind{history.Rebalanced}, restore.Evidence...), WithCurrent: true})
	if err != nil || len(events) == 0 {
		return nil
	}
	switch judgeLatestCommit(committed, events[:len(events)-1], events[len(events)-1], n.OpenedAt()) {
	case outsider:
		return []string{fmt.Sprintf("a consumer outside group %q seems to have committed %s ago: stop it if it still runs, or it will overwrite the plan's offsets",
			id, age.Round(time.Second))}
	case outsiderOrTool:
		return []string{fmt.Sprintf("group %q got a commit %s ago, from a tool or from a consumer without membership: if such a consumer runs, stop it, or it will overwrite the plan's offsets",
			id, age.Round(time.Second))}
	}
	return nil
}

// catchUp waits until the watcher, which follows the broker's groups, has seen a group's latest commit. It reports whether the
// watcher has seen it. If the watcher has a problem, catchUp waits only for a group that has committed recently. Otherwise a
// command that plans many groups would wait in vain for each one.
func catchUp(ctx context.Context, n *coordinator.Node, id string, committed time.Time) bool {
	isInVain := n.Watcher().Status().Problem != nil && time.Since(latestCommit(n, id, committed)) >= diagnosis.Late
	return !isInVain && inspect.SyncWatcher(ctx, n, id, inspect.ListPatience) == nil
}

// author is what the history says about the sender of a commit.
type author int

const (
	toolOrMember   author = iota // a tool or a group member; neither needs a warning
	outsiderOrTool               // the history cannot tell whether a tool or a consumer outside the group has committed
	outsider                     // a consumer that is no member
)

// judgeLatestCommit tells who made the latest commit of a group without members. committed is the time of that commit.
//
// If the history has no event for the commit, the commit came either from a consumer, or from a plan that committed the current
// offsets again. This node remembers only the plans that it has applied after the time knownSince. So for an earlier commit, it
// cannot tell a consumer from a plan.
func judgeLatestCommit(committed time.Time, events []history.Event, current history.Event, knownSince time.Time) author {
	committed = committed.Truncate(time.Millisecond) // as in the history
	isSince := func(e history.Event) bool {
		// Also check the commit time of each offset in e.Changes. These times come from the broker's clock, and may be later than
		// e.At.
		return !e.At.Before(committed) || slices.ContainsFunc(e.Changes, func(c history.Change) bool { return !c.After.Committed.Before(committed) })
	}
	found := outsider
	if isFirst := len(events) == 1 && isSince(events[0]); isFirst || committed.Before(knownSince.Truncate(time.Millisecond)) {
		found = outsiderOrTool
	}
	for _, e := range restore.Judge(events, current, func([]string) map[entity.TopicPartition]history.Position { return nil }) {
		// A consumer's first commit looks like a reset, so the event's kind may be a guess. It is no guess if the commit has a
		// tool's client id. Events from the broker's log have no client id, so their kind counts as a guess unless e.Doubt is
		// Certain.
		isGuess := e.IsCommit && !e.Sender().HasToolID() && (e.Source == history.Coordinated || e.Doubt != history.Certain)
		switch {
		case !isSince(e), e.Kind == history.Rewind, e.Kind == history.Jump:
		case isGuess:
			found = outsiderOrTool
		default:
			return toolOrMember
		}
	}
	return found
}

// noteCommit remembers when a plan committed its offsets, so that the commit is not mistaken for a consumer's. The group's
// history cannot always show that, because it gets no event if a plan only commits the current offsets again. For other plans,
// the remembered time saves a read of the history.
func (pl *Planner) noteCommit(s submission) {
	n, at := pl.Inspector.Node(), s.At
	switch {
	case n == nil || !n.HasHistory():
		return
	case !slices.ContainsFunc(s.Changes, func(c group.OffsetChange) bool { return c.New != c.Expected }):
		at = latestCommit(n, s.Group, time.Now())
	case at.IsZero(): // the plan was applied at the broker, so its commit time is unknown
		return
	}
	id := s.Group // a copy, so that the timer does not keep s and its changes in memory
	pl.commits.Store(id, at)
	time.AfterFunc(diagnosis.Late, func() { pl.commits.CompareAndDelete(id, at) })
}

// latestCommit returns the time of a group's latest commit. If the broker coordinates the group and kcoord watches it, the result
// is the broker's timestamp. Otherwise the result is the time that the caller has passed as own.
func latestCommit(n *coordinator.Node, id string, own time.Time) time.Time {
	if found, isWatched := n.Watcher().Find(id); isWatched && !n.HasGroup(id) {
		return found.Committed
	}
	return own
}

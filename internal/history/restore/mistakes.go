package restore

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/history"
)

// Mistake is a reset or a deletion that no operator has reversed. Its Result is the one that an undo of it gets.
type Mistake struct {
	Result
	// IsDefault means that Undo chooses it. HasUniqueTime means that UndoAt finds it by the time Reverses.At.
	IsDefault, HasUniqueTime bool
}

// Mistakes returns the resets and deletions after a time that no operator has reversed, newest first. It leaves out expiries,
// deleted topics, and changes that may be the work of consumers. The other arguments are those of Undo.
func Mistakes(events []history.Event, since time.Time, current map[Partition]int64) (found []Mistake) {
	all, chosen := changesIn(events), Undo(events, current).Reverses
	changesAt := map[int64]int{}
	for _, c := range all {
		for _, at := range slices.CompactFunc(slices.Clone(c.times), time.Time.Equal) {
			changesAt[at.UnixMilli()]++
		}
	}
	// A repair reverses all changes of a partition back to the one that began at its offset.
	repairedTo := map[Partition]int64{}
	for _, c := range all {
		if !c.first().After(since) {
			continue
		}
		remains := false
		for p, m := range c.moves {
			offset, isRepaired := repairedTo[p]
			switch {
			case isRepaired && offset == m.Before.Offset:
				delete(repairedTo, p)
			case isRepaired:
			case c.isRepairOf(m):
				repairedTo[p] = m.After.Offset
			case m.Before.Offset >= 0:
				remains = true
			}
		}
		if remains && c.mayBeMistake() {
			r := c.reverse(current)
			isDefault := chosen.At.Equal(r.Reverses.At) && slices.EqualFunc(chosen.Changes, r.Reverses.Changes, isSameMove)
			found = append(found, Mistake{r, isDefault, changesAt[c.first().UnixMilli()] == 1})
		}
	}
	return found
}

func isSameMove(a, b history.Change) bool {
	return partitionOf(a) == partitionOf(b) && a.Before.Offset == b.Before.Offset && a.After.Offset == b.After.Offset
}

// isRepairOf reports whether an operator has gone back, or has replaced a deleted offset.
func (c *change) isRepairOf(m history.Change) bool {
	return c.Detail == history.Undone || c.Detail == history.GroupRestored || c.Kind == history.Reset && m.Before.Offset < 0
}

func (c *change) mayBeMistake() bool {
	switch c.Kind {
	case history.Reset:
		return c.Doubt != history.Possible
	case history.Rewind:
		return c.Doubt == history.Certain
	}
	return (c.Kind == history.OffsetsDeleted || c.Kind == history.GroupDeleted) && c.Detail != history.MayHaveExpired
}

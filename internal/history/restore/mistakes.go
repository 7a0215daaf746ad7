package restore

import (
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/history"
)

// Mistake is a reset or a deletion that no operator has reversed. Its Result is the one that an undo of it gets. If it has
// skipped records, it includes the later resets of these partitions, because only its own undo leads back to those records.
type Mistake struct {
	Result
	// IsDefault means that Undo chooses it. HasUniqueTime means that UndoAt finds it by the time Reverses.At.
	IsDefault, HasUniqueTime bool
	// MaySkip means that an earlier mistake includes some of its partitions. Its own undo would skip records there.
	MaySkip bool
}

// Mistakes returns the resets and deletions after a time that no operator has reversed, newest first. It leaves out expiries,
// deleted topics, and changes that may be the work of consumers. The other arguments are those of Undo.
func Mistakes(events []history.Event, since time.Time, current map[Partition]int64) (found []Mistake) {
	all, chosen := changesIn(events), Undo(events, current).Reverses
	changesAt, isDefault, maySkip := map[int64]int{}, map[*change]bool{}, map[*change]bool{}
	open := map[Partition]openChanges{}
	for _, c := range slices.Backward(all) {
		for _, at := range slices.CompactFunc(slices.Clone(c.times), time.Time.Equal) {
			changesAt[at.UnixMilli()]++
		}
		isDefault[c] = chosen.At.Equal(c.first()) && slices.EqualFunc(chosen.Changes, sorted(c.moves), isSameMove)
		for p := range c.moves {
			var isIncluded bool
			open[p], isIncluded = open[p].add(c, p, since)
			maySkip[c] = maySkip[c] || isIncluded
		}
	}
	for _, c := range all {
		if c.first().After(since) && c.mayBeMistake() && !c.onlyCreates() {
			found = append(found, Mistake{c.reverse(current), isDefault[c], changesAt[c.first().UnixMilli()] == 1, maySkip[c]})
		}
	}
	return found
}

// openChanges are the latest changes of a partition that were not reversed, oldest first.
type openChanges []*change

// add adds the next change. If that reverses earlier ones, add deletes the partition from the moves of all of them. The result
// isIncluded means that the move has become part of an earlier change.
func (o openChanges) add(c *change, p Partition, since time.Time) (_ openChanges, isIncluded bool) {
	m := c.moves[p]
	from := o.reversedFrom(c, p, since)
	if from < len(o) || c.isRepair() {
		for _, earlier := range append(o[from:], c) {
			delete(earlier.moves, p)
		}
		return o[:from], from < len(o) && !c.isRepair()
	}
	if len(o) > 0 && c.mayBeMistake() {
		last := o[len(o)-1]
		first := last.moves[p]
		isDeletion := first.After.Offset < 0
		if last.mayBeMistake() && last.first().After(since) && first.Before.Offset >= 0 && (isDeletion || first.Before.Offset < first.After.Offset) {
			if !isDeletion {
				first.After = m.After
			}
			last.moves[p] = first
			delete(c.moves, p)
			return o, true
		}
	}
	return append(o[max(len(o)-maxOpen, 0):], c), false
}

// reversedFrom returns the index of the first change that c reverses in a partition, or len(o).
func (o openChanges) reversedFrom(c *change, p Partition, since time.Time) int {
	to := c.moves[p].After.Offset
	for i, earlier := range slices.Backward(o) {
		// An offset of 0 proves little, because every reset to the start of a log has it.
		if to >= 0 && to == earlier.moves[p].Before.Offset && (to > 0 || c.isRepair() || earlier.first().After(since)) {
			return i
		}
	}
	if len(o) == 0 {
		return 0
	}
	last := o[len(o)-1].moves[p]
	skipsNothing := 0 <= to && to < last.Before.Offset
	replacesDeleted := c.Kind == history.Reset && c.moves[p].Before.Offset < 0
	if c.Detail == history.Undone || c.Detail == history.GroupRestored || skipsNothing && (c.isRepair() || replacesDeleted) {
		return len(o) - 1
	}
	return len(o)
}

func isSameMove(a, b history.Change) bool {
	return partitionOf(a) == partitionOf(b) && a.Before.Offset == b.Before.Offset && a.After.Offset == b.After.Offset
}

// isRepair reports whether an operator has gone back with the help of the history.
func (c *change) isRepair() bool {
	return c.Detail == history.Undone || c.Detail == history.GroupRestored || strings.HasPrefix(c.Detail, history.RestoredTo)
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

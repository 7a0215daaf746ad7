package restore

import (
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/history"
)

// Mistake is a reset or a deletion that no operator has reversed. Its Result is the one that an undo of it gets. A skip
// includes the later resets of its partitions, because only an undo of the skip recovers the records.
type Mistake struct {
	Result
	// IsDefault means that Undo chooses it. HasUniqueTime means that UndoAt finds it by the time Reverses.At.
	IsDefault, HasUniqueTime bool
	// MaySkip means that its undo may skip unread records.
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
			var isMerged bool
			open[p], isMerged = open[p].add(c, p, since)
			maySkip[c] = maySkip[c] || isMerged
			if o := open[p]; len(o) > 0 && o.latestMaySkip(p, since) { // it is c, or it may have included c
				maySkip[o[len(o)-1].change] = true
			}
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
type openChanges []*openChange

type openChange struct {
	*change
	included []int64 // the offsets before the later resets that it includes
}

// add records the move of c in a partition. It deletes the partition from the changes that c reverses, and from c itself unless
// that stays open. The result isMerged means that c has reversed an earlier change, or has become part of one.
func (o openChanges) add(c *change, p Partition, since time.Time) (_ openChanges, isMerged bool) {
	m := c.moves[p]
	if from := o.reversedFrom(c, p, since); from < len(o) {
		for _, earlier := range o[from:] {
			delete(earlier.moves, p)
		}
		delete(c.moves, p)
		return o[:from], true
	}
	if len(o) > 0 && o[len(o)-1].include(c, p, since) {
		return o, true
	}
	if c.isRepair() && !isSkip(m) {
		delete(c.moves, p)
		return o, false
	}
	return append(o[max(len(o)-maxOpen, 0):], &openChange{change: c}), false
}

// latestMaySkip reports whether an undo of the latest change would pass records that an earlier one has skipped.
func (o openChanges) latestMaySkip(p Partition, since time.Time) bool {
	m := o[len(o)-1].moves[p]
	return !isSkip(m) && slices.ContainsFunc(o[:len(o)-1], func(earlier *openChange) bool {
		e := earlier.moves[p]
		isRelated := earlier.first().After(since) || e.After.Offset == m.Before.Offset
		return isRelated && earlier.Doubt != history.Possible && (isDeletion(e) || isSkip(e) && m.After.Offset < e.After.Offset)
	})
}

func isSkip(m history.Change) bool { return 0 <= m.Before.Offset && m.Before.Offset < m.After.Offset }

func isDeletion(m history.Change) bool { return m.After.Offset < 0 }

// include merges the move of a later reset into a recent skip or deletion. An undo of that reset is merged too.
func (o *openChange) include(c *change, p Partition, since time.Time) (isIncluded bool) {
	own, m := o.moves[p], c.moves[p]
	mayInclude := o.mayBeMistake() && o.first().After(since) && (isSkip(own) || isDeletion(own))
	if !slices.Contains(o.included, m.After.Offset) && (!mayInclude || !c.mayBeMistake() || c.isRepair()) {
		return false
	}
	o.included = append(o.included, m.Before.Offset)
	if !isDeletion(own) {
		own.After = m.After
	}
	o.moves[p] = own
	delete(c.moves, p)
	return true
}

// reversedFrom returns the index of the first change that c reverses in a partition, or len(o).
func (o openChanges) reversedFrom(c *change, p Partition, since time.Time) int {
	m := c.moves[p]
	to := m.After.Offset
	for i, earlier := range slices.Backward(o) {
		// An offset of 0 proves little, because every reset to the start of a log has it.
		if to >= 0 && to == earlier.moves[p].Before.Offset && (to > 0 || c.isRepair() || earlier.first().After(since)) {
			return i
		}
	}
	if len(o) == 0 || slices.Contains(o[len(o)-1].included, to) {
		return len(o)
	}
	last := o[len(o)-1].moves[p]
	isClamped := (c.Detail == history.Undone || c.Detail == history.GroupRestored) && !(isSkip(m) && isSkip(last)) // to the log's range
	skipsNothing := 0 <= to && to < last.Before.Offset
	replacesDeleted := c.Kind == history.Reset && m.Before.Offset < 0
	if isClamped || skipsNothing && (c.isRepair() || replacesDeleted) {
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

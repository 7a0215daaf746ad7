package restore

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// Mistake is a change of offsets with the standing history.Fact that no operator has reversed or confirmed. Its Result is what an
// undo of it would do. A change that skips records also includes the resets that directly follow it, because only an undo of the
// skip recovers the records.
type Mistake struct {
	Result
	// IsDefault means that Undo chooses it. HasUniqueTime means that UndoAt finds it by the time Reverses.At.
	IsDefault, HasUniqueTime bool
	// MaySkip means that its undo may skip unread records.
	MaySkip bool
	// Latest is the time of the latest change that it includes.
	Latest time.Time
	// Events identifies the events of all changes that the mistake includes. The mistake ends when an operator dismisses them.
	Events []history.EventID
}

// Mistakes returns the mistakes after a time, newest first. The other arguments are those of Undo.
func Mistakes(events []history.Event, since time.Time, current map[Partition]int64) (found []Mistake) {
	all := changesIn(events)
	mayCount := func(c *change) bool {
		return c.first().After(since) && c.mayBeMistake() && !c.IsConfirmed() && (!c.onlyCreates() || c.Origin() == history.PastRefused)
	}
	if !slices.ContainsFunc(all, mayCount) { // for example, kcoord's commands make only confirmed changes
		return nil
	}
	chosen := Undo(events, current).Reverses
	var candidates []*candidate
	changesAt, ledgers := map[int64]int{}, map[Partition]*ledger{}
	for _, next := range slices.Backward(all) {
		for _, at := range slices.CompactFunc(slices.Clone(next.times), time.Time.Equal) {
			changesAt[at.UnixMilli()]++
		}
		c := &candidate{change: next, latest: next.first()}
		c.isDefault = chosen.At.Equal(c.first()) && slices.EqualFunc(chosen.Changes, sorted(c.moves), isSameMove)
		for p := range c.moves {
			if ledgers[p] == nil {
				ledgers[p] = new(ledger)
			}
			ledgers[p].add(c, p, since)
		}
		candidates = append(candidates, c)
	}
	for _, c := range slices.Backward(candidates) {
		if !mayCount(c.change) {
			continue
		}
		r := c.reverse(current)
		if c.isPartlyReversed && len(r.Targets) == 0 { // the consumers had caught up in the other partitions
			continue
		}
		found = append(found, Mistake{
			Result: r, IsDefault: c.isDefault, HasUniqueTime: changesAt[c.first().UnixMilli()] == 1, MaySkip: c.maySkip, Latest: c.latest, Events: c.ids,
		})
	}
	return found
}

// candidate is a change that may be a Mistake. A partition is removed from it when a later change reverses it there. A change
// that an operator has confirmed is no mistake. It still stays in the ledgers, so that its undo does not count as a mistake
// either.
type candidate struct {
	*change
	isDefault, maySkip, isPartlyReversed bool
	latest                               time.Time
}

// maxLedger limits the changes of a partition that a later one can reverse.
const maxLedger = 256

// ledger follows the changes of one partition in their order, to find those that a later change has reversed or replaced.
type ledger struct {
	open openChanges
	// others holds the partition's offset from before each change that is not a mistake.
	others []int64
}

// openChanges are the latest mistakes in a partition that were not reversed, oldest first.
type openChanges []*openChange

// openChange is a mistake in one partition that no later change has reversed.
type openChange struct {
	*candidate
	included    []int64 // the offsets before the later resets that it includes
	offset      int64   // after the latest of them
	wasDeletion bool
}

// add records how c has changed a partition. It deletes the partition from the earlier changes that c reverses. It also deletes
// the partition from c if c only reverses, repairs or continues an earlier change there, or changes nothing.
func (l *ledger) add(c *candidate, p Partition, since time.Time) {
	m, count := c.moves[p], len(l.open)
	from := l.open.returnsTo(c, p, since)
	isOtherUndo := c.Origin().IsRepair() && slices.Contains(l.others, m.After.Offset)
	if from == count && !isOtherUndo && l.open.replacesLatest(c, p) {
		from = count - 1
	}
	switch {
	case from < count:
		for _, earlier := range l.open[from:] {
			delete(earlier.moves, p)
			earlier.isPartlyReversed = true
		}
		delete(c.moves, p)
		l.open, c.maySkip = l.open[:from], true
	case !c.mayBeMistake():
		l.others = append(l.others[max(len(l.others)-maxLedger, 0):], m.Before.Offset)
	case count > 0 && l.open[count-1].include(c, p, since):
		c.maySkip = true
	case c.Origin().IsRepair() && !isSkip(m), m.Before.Offset == m.After.Offset && m.Before.Metadata == m.After.Metadata:
		delete(c.moves, p)
	default:
		l.open = append(l.open[max(count-maxLedger, 0):], &openChange{candidate: c, offset: m.After.Offset, wasDeletion: isDeletion(m)})
	}
	if len(l.open) > 0 && l.open.latestMaySkip(p) {
		l.open[len(l.open)-1].maySkip = true
	}
}

// latestMaySkip reports whether an undo of the latest change would pass records that an earlier one has skipped.
func (o openChanges) latestMaySkip(p Partition) bool {
	m := o[len(o)-1].moves[p]
	return !isSkip(m) && slices.ContainsFunc(o[:len(o)-1], func(earlier *openChange) bool {
		e := earlier.moves[p]
		return earlier.offset == m.Before.Offset && (isDeletion(e) || (isSkip(e) && m.After.Offset < e.After.Offset))
	})
}

func isSkip(m history.Change) bool { return 0 <= m.Before.Offset && m.Before.Offset < m.After.Offset }

func isDeletion(m history.Change) bool { return m.After.Offset < 0 }

// include merges a later reset of a partition into a recent change that skipped records or deleted the offset. It does not if
// consumers have committed in between. An undo of that reset is merged too.
func (o *openChange) include(c *candidate, p Partition, since time.Time) (isIncluded bool) {
	if o.IsConfirmed() || c.IsConfirmed() || o.Origin() == history.PastRefused { // a cure ends that one, but not the reset
		return false
	}
	own, m := o.moves[p], c.moves[p]
	mayInclude := m.Before.Offset == o.offset && o.first().After(since) && (isSkip(own) || isDeletion(own))
	if !slices.Contains(o.included, m.After.Offset) && (!mayInclude || c.Origin().IsRepair()) {
		return false
	}
	o.included = append(o.included, m.Before.Offset)
	if !c.Origin().IsRepair() {
		o.latest = c.first()
	}
	o.offset = m.After.Offset
	if !o.wasDeletion {
		own.After = m.After
	}
	o.moves[p] = own
	delete(c.moves, p)
	if len(c.moves) == 0 { // otherwise the reset stays a mistake of its own, which a dismissal of this one must not end
		o.ids = append(o.ids, c.ids...)
	}
	return true
}

// returnsTo returns the index of the change whose previous offset c restores in a partition, or len(o).
func (o openChanges) returnsTo(c *candidate, p Partition, since time.Time) int {
	if !c.mayBeMistake() && c.Kind != history.Reset { // a consumer that catches up reverses nothing
		return len(o)
	}
	to := c.moves[p].After.Offset
	for i, earlier := range slices.Backward(o) {
		if m := earlier.moves[p]; m.Before.Offset == m.After.Offset && m.Before.Metadata != c.moves[p].After.Metadata {
			continue
		}
		// A match at offset 0 proves little, because any reset to the start of a log can set that offset.
		if to >= 0 && to == earlier.moves[p].Before.Offset && (to > 0 || c.Origin().IsRepair() || earlier.first().After(since)) {
			return i
		}
	}
	return len(o)
}

// replacesLatest reports whether c repairs the latest change in a partition, although it sets another offset.
func (o openChanges) replacesLatest(c *candidate, p Partition) bool {
	m := c.moves[p]
	to := m.After.Offset
	if len(o) == 0 || slices.Contains(o[len(o)-1].included, to) {
		return false
	}
	last := o[len(o)-1].moves[p]
	resetsBack := c.Kind == history.Reset && 0 <= to && to < last.After.Offset
	// Without an earlier offset, only the operator knows where the refused records begin.
	isFarEnough := last.Before.Offset < 0 || to <= last.Before.Offset
	if o[len(o)-1].Origin() == history.PastRefused && resetsBack && isFarEnough {
		return true
	}
	isClamped := (c.Origin() == history.Undone || c.Origin() == history.GroupRestored) && !(isSkip(m) && isSkip(last)) // to the log's range
	skipsNothing := 0 <= to && to < last.Before.Offset
	replacesDeleted := c.Kind == history.Reset && m.Before.Offset < 0
	isAtPassedStart := slices.ContainsFunc(o[len(o)-1].Starts, func(s history.LogStart) bool {
		return s.Topic == p.Topic && s.Partition == p.Number && s.Offset == to
	})
	return isClamped || isAtPassedStart || (skipsNothing && (c.Origin().IsRepair() || replacesDeleted))
}

func isSameMove(a, b history.Change) bool {
	return partitionOf(a) == partitionOf(b) && a.Before.Offset == b.Before.Offset && a.After.Offset == b.After.Offset
}

// mayBeMistake is false for guesses, and for kcoord's own catching up after a restore.
func (c *change) mayBeMistake() bool {
	return c.Standing == history.Fact && c.Origin() != history.NewerAtBroker
}

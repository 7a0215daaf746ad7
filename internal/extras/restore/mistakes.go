package restore

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// Mistake is a change of offsets that was certainly not a consumer's ordinary work (history.Fact), and that no operator has
// reversed or confirmed. Its Result describes what an undo would do. If the change skipped records, the Mistake also includes the
// resets that directly follow it, because an undo of those resets alone would not recover the records.
type Mistake struct {
	Result
	// IsDefault means that Undo would choose this mistake. HasUniqueTime means that no other change has a request at the time
	// Reverses.At, so that time is enough for UndoAt to find the mistake.
	IsDefault, HasUniqueTime bool
	// MaySkip means that an undo of the mistake may skip unread records.
	MaySkip bool
	// Latest is the time of the latest change that the mistake includes.
	Latest time.Time
	// Events identifies the events of all changes that the mistake includes. The mistake ends when an operator dismisses them.
	Events []history.EventID
}

// Mistakes returns the mistakes that were made after since, newest first. The arguments events and current are as for Undo.
func Mistakes(events []history.Event, since time.Time, current map[Partition]int64) (found []Mistake) {
	all := changesIn(events)
	mayCount := func(c *change) bool {
		return c.first().After(since) && c.mayBeMistake() && !c.IsConfirmed() && !c.onlyCreates()
	}
	if !slices.ContainsFunc(all, mayCount) { // no change can be a mistake, for example because kcoord's own commands have made them all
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
		if c.isPartlyReversed && len(r.Targets) == 0 { // the change was reversed in some partitions, and the consumers have caught up in the others
			continue
		}
		found = append(found, Mistake{
			Result: r, IsDefault: c.isDefault, HasUniqueTime: changesAt[c.first().UnixMilli()] == 1, MaySkip: c.maySkip, Latest: c.latest, Events: c.ids,
		})
	}
	return found
}

// candidate is a change of offsets that may be a Mistake. When a later change reverses it in a partition, that partition is
// removed from the candidate. A change that an operator has confirmed is not a mistake. It still becomes a candidate, so that its
// undo is recognized and does not count as a mistake either.
type candidate struct {
	*change
	isDefault, maySkip, isPartlyReversed bool
	latest                               time.Time
}

// maxLedger limits how many changes a ledger remembers for one partition. A later change cannot count as the reversal of a
// forgotten one.
const maxLedger = 256

// ledger tracks the offset changes of one partition in order, to find those that a later change has reversed or replaced.
type ledger struct {
	open openChanges
	// others holds one offset for each change that is not a mistake: the offset that the partition had before that change.
	others []int64
}

// openChanges are the latest mistakes in a partition that were not reversed, oldest first.
type openChanges []*openChange

// openChange is the part of a possible mistake that affects one partition, as long as no later change has reversed it there.
type openChange struct {
	*candidate
	included    []int64 // for each later reset that was merged into this change, the offset before that reset
	offset      int64   // the offset after this change, or after the latest merged reset
	wasDeletion bool
}

// add records how the change c has affected partition p. If c reverses earlier changes in p, add removes p from those changes. It
// also removes p from c itself if c is no new mistake there. That is the case if c only reverses, repairs or continues an earlier
// change, or changes nothing.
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

// latestMaySkip reports whether records would be skipped if an undo reversed only the latest change in p. That can happen if the
// undo returns to the result of an earlier change that skipped records or deleted the offset.
func (o openChanges) latestMaySkip(p Partition) bool {
	m := o[len(o)-1].moves[p]
	return !isSkip(m) && slices.ContainsFunc(o[:len(o)-1], func(earlier *openChange) bool {
		e := earlier.moves[p]
		return earlier.offset == m.Before.Offset && (isDeletion(e) || (isSkip(e) && m.After.Offset < e.After.Offset))
	})
}

func isSkip(m history.Change) bool { return 0 <= m.Before.Offset && m.Before.Offset < m.After.Offset }

func isDeletion(m history.Change) bool { return m.After.Offset < 0 }

// include merges the later reset c into the change o, for partition p, and reports whether it did. It merges c if o is recent, o
// has skipped records or deleted the offset, and no consumer has committed in between. It also merges c if c undoes a reset that
// is already part of o.
func (o *openChange) include(c *candidate, p Partition, since time.Time) (isIncluded bool) {
	if o.IsConfirmed() || c.IsConfirmed() {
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
	if len(c.moves) == 0 { // o takes c's event ids only if all of c is merged; otherwise c stays a separate mistake, and dismissing o must not dismiss c
		o.ids = append(o.ids, c.ids...)
	}
	return true
}

// returnsTo returns the index of the earlier change that c reverses in partition p, or len(o) if there is none. c reverses a
// change if it sets the offset that the partition had before that change.
func (o openChanges) returnsTo(c *candidate, p Partition, since time.Time) int {
	if !c.mayBeMistake() && c.Kind != history.Reset { // a consumer that catches up reverses nothing
		return len(o)
	}
	to := c.moves[p].After.Offset
	for i, earlier := range slices.Backward(o) {
		if m := earlier.moves[p]; m.Before.Offset == m.After.Offset && m.Before.Metadata != c.moves[p].After.Metadata {
			continue
		}
		// Returning to offset 0 is weak evidence of an undo, because any reset to the start of a log can set that offset.
		if to >= 0 && to == earlier.moves[p].Before.Offset && (to > 0 || c.Origin().IsRepair() || earlier.first().After(since)) {
			return i
		}
	}
	return len(o)
}

// replacesLatest reports whether c repairs the latest change in a partition, even though c does not restore the exact offset from
// before that change.
func (o openChanges) replacesLatest(c *candidate, p Partition) bool {
	m := c.moves[p]
	to := m.After.Offset
	if len(o) == 0 || slices.Contains(o[len(o)-1].included, to) {
		return false
	}
	last := o[len(o)-1].moves[p]
	isClamped := (c.Origin() == history.Undone || c.Origin() == history.GroupRestored) && !(isSkip(m) && isSkip(last)) // an undo or a restore may miss the old offset, because it keeps its target within the log's current range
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

// mayBeMistake reports whether a change can count as a Mistake. It is false if the change may be a consumer's ordinary work. It
// is also false if kcoord made the change itself, to adopt the broker's newer offsets after a restore.
func (c *change) mayBeMistake() bool {
	return c.Standing == history.Fact && c.Origin() != history.NewerAtBroker
}

package restore

import (
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// UndoChosen is like Undo, but reverses the changes at the given times. The times must be those that ChangesOf reports. Each
// selected partition goes back to its position before the first of these changes. A partition that has already returned there is
// left out, so a repeated undo does only the remaining work. The result changedAgain lists the partitions that a tool or an
// operator has changed after these changes.
func UndoChosen(events []history.Event, times []time.Time, isSelected func(Partition) bool, current map[Partition]int64) (_ Result, changedAgain []Partition) {
	var merged *change
	fates := map[Partition]*fate{}
	for _, c := range slices.Backward(changesIn(events)) {
		isChosen := c.Origin() != history.Undone && slices.ContainsFunc(times, c.first().Equal)
		if isChosen && merged == nil {
			merged = &change{Event: c.Event, times: c.times, moves: map[Partition]history.Change{}}
		}
		for p, m := range c.moves {
			switch f := fates[p]; {
			case !isSelected(p):
			case isChosen && (f == nil || f.isUndone || f.confirmsReturn(m.Before.Offset) || f.hasCaughtUp(m.Before.Offset)):
				fates[p] = &fate{Change: m}
			case isChosen:
				f.After, f.between, f.isChangedAgain = m.After, append(f.between, m.Before.Offset), false
				f.mayHaveReturned = false
			case f != nil:
				f.follow(c, m)
			}
		}
	}
	if merged == nil {
		return Result{}, nil
	}
	for p, f := range fates {
		now, has := current[p]
		if !has {
			now = history.None
		}
		if !f.isUndone && !f.confirmsReturn(now) {
			merged.moves[p] = f.Change
		}
	}
	r := merged.reverse(current)
	for _, p := range slices.SortedFunc(maps.Keys(merged.moves), Partition.Compare) {
		if _, isTarget := r.Targets[p]; isTarget && fates[p].isChangedAgain {
			changedAgain = append(changedAgain, p)
		}
	}
	return r, changedAgain
}

// fate tracks one partition for UndoChosen. It holds the offset change that the caller wants to reverse, and tells whether later
// changes have already undone or replaced that change.
type fate struct {
	history.Change
	between                  []int64 // if several changes are chosen, the offset before each one except the first
	isUndone, isChangedAgain bool
	mayHaveReturned          bool // the latest change set the offset back to Change.Before, but that change may not have taken effect at the coordinator
}

// confirmsReturn reports whether now, the current offset, proves that the partition has returned to f.Before. It applies after a
// commit of f.Before that may not have taken effect at the coordinator. That commit has taken effect if now equals f.Before, or
// is above f.Before and below f.After.
func (f *fate) confirmsReturn(now int64) bool {
	return f.mayHaveReturned && (now == f.Before.Offset || f.Before.Offset < now && now < f.After.Offset)
}

// hasCaughtUp reports whether the change to undo was a rewind, and the consumers have since read all rewound records again. The
// argument offset is the position that the consumers have reached.
func (f *fate) hasCaughtUp(offset int64) bool {
	return !f.isChangedAgain && 0 <= f.After.Offset && f.After.Offset < f.Before.Offset && f.Before.Offset <= offset
}

// follow updates the fate with a later change of the same partition.
func (f *fate) follow(later *change, m history.Change) {
	isUndo := later.Origin() == history.Undone
	// After a timeout, a Kafka 3 broker can have a commit in its log that never took effect at its coordinator. kcoord knows no
	// sender for such a commit. So a commit from the broker's log is known to have taken effect only if its sender is known.
	isConfirmed := later.Source == history.Coordinated || later.By != history.Actor{} || later.Sender().IsMember()
	switch {
	case m.After.Offset == f.Before.Offset && !isConfirmed:
		f.isChangedAgain, f.mayHaveReturned = true, true
	case m.After.Offset == f.Before.Offset:
		f.isUndone, f.isChangedAgain = true, false
	case later.Standing == history.Ordinary, later.Sender().IsMember():
	case !later.Since.IsZero() && !isConfirmed && m.After.Offset == f.After.Offset: // the broker shows the offset f.After again, so the change to undo is still in effect at its coordinator
		f.isChangedAgain = false
	case isUndo && m.After.Offset == f.After.Offset: // this undo has reversed a later change or an earlier undo, so the chosen change is in effect again
		f.isUndone, f.isChangedAgain = false, false
	case isUndo && slices.Contains(f.between, m.After.Offset):
		f.After = m.After
	case isUndo && !f.isChangedAgain: // the undo has set another offset, because the log no longer had the old one
		f.isUndone = true
	default:
		f.isChangedAgain, f.mayHaveReturned = true, false
	}
}

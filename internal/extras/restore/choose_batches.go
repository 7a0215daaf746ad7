package restore

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// Choice lists the batches to reverse in an undo for many groups, oldest first. It is zero if the history has no such batch.
type Choice struct {
	Batches []*Batch
	// Nearby lists the batches that may belong to the same command as the chosen batch. Later lists the other batches that came
	// after the chosen batch. The undo reverses neither list.
	Nearby, Later []*Batch

	// Unclear says why the operator must choose among Candidates. The other fields are zero then.
	Unclear    string
	Candidates []*Batch
}

func unclear(reason string, candidates []*Batch) Choice {
	return Choice{Unclear: reason, Candidates: Candidates(candidates)}
}

// Candidates returns the latest batches among which an operator can choose.
func Candidates(all []*Batch) []*Batch {
	selected := filter(all, (*Batch).isSelected)
	return selected[max(len(selected)-maxCandidates, 0):]
}

func filter(all []*Batch, keep func(*Batch) bool) []*Batch {
	return slices.DeleteFunc(slices.Clone(all), func(b *Batch) bool { return !keep(b) })
}

// ChooseLatest chooses the latest batch of changes that was meant for several groups. The changes made by an undo never form a
// batch. So if the operator repeats an interrupted undo, ChooseLatest chooses the same batch again.
func ChooseLatest(all []*Batch) Choice {
	selected := filter(all, (*Batch).isSelected)
	accidents := filter(selected, func(b *Batch) bool { return !b.isExpiry() && (b.IsForMany() || !b.IsDoubtful()) })
	many := filter(accidents, (*Batch).IsForMany)
	switch {
	case len(selected) == 0:
		return Choice{}
	case len(many) == 0 && len(accidents) == 1 && accidents[0] == all[len(all)-1]:
		return Choice{Batches: accidents}
	case len(many) == 0:
		return unclear("kcoord knows no command that has changed several of these groups", selected)
	}
	latest := many[len(many)-1]
	c := Choice{Batches: []*Batch{latest}}
	c.Nearby = filter(selected, latest.mayContinue)
	c.Later = filter(accidents, func(b *Batch) bool {
		return b.First().After(latest.First()) && !latest.mayContinue(b) && !b.mayBeUndo()
	})
	if reason := c.doubt(); reason != "" {
		if len(accidents)-slices.Index(accidents, latest) > maxCandidates {
			return unclear(reason, many)
		}
		return unclear(reason, accidents)
	}
	return c
}

// doubt says why the chosen batch may not be the command that the operator means, or returns "".
func (c *Choice) doubt() string {
	const hasPauses = "kcoord cannot tell whether the latest changes belong to one command, because there are pauses between them"
	switch b := c.Batches[0]; {
	case len(c.Later) > 0 && c.Later[len(c.Later)-1].First().Sub(b.Last()) > maxIncident:
		return "the latest change of several groups is much older than the latest change of a single group"
	case len(c.Later) > 1 && c.Later[len(c.Later)-1].mayContinue(c.Later[len(c.Later)-2]):
		return hasPauses
	case b.Changes[0].Origin() == history.RestoredTo:
		return "the latest command was a restore, so its undo may repeat an accident"
	case slices.ContainsFunc(c.Nearby, func(other *Batch) bool { return other.IsForMany() && other.IsExact() != b.IsExact() }):
		return "kcoord cannot tell whether the latest changes belong to one command, because some have no author"
	case b.IsExact():
	case b.has(func(c GroupChange) bool { return c.Source == history.BrokerPoll }):
		return "kcoord polls the broker, so it cannot tell which changes belong to one command"
	case slices.ContainsFunc(c.Nearby, (*Batch).IsForMany):
		return hasPauses
	case b.IsDoubtful():
		return "the latest changes may be ordinary commits"
	case b.has(func(c GroupChange) bool { return c.Origin() == history.MayHaveExpired }):
		return "the latest deletions may be expiries"
	case b.mayBeUndo():
		return "the latest changes may themselves be an undo"
	}
	return ""
}

// IsClear reports whether an undo would treat the batch as one accident, without asking the operator to choose.
func (b *Batch) IsClear() bool {
	alone := Choice{Batches: []*Batch{b}}
	return !b.isExpiry() && alone.doubt() == ""
}

// ChooseAt chooses the batch that contains a change made at the given time.
func ChooseAt(all []*Batch, at time.Time) Choice {
	var found []*Batch
	for _, unit := range []time.Duration{time.Millisecond, time.Second} { // also try whole seconds, because the web page shows times that way
		found = filter(all, func(b *Batch) bool {
			return b.isSelected() && b.has(func(c GroupChange) bool { return c.At.Truncate(unit).Equal(at) })
		})
		if len(found) > 0 {
			break
		}
	}
	if len(found) > 1 {
		return unclear("several commands have changed offsets at that time", found)
	}
	return Choice{Batches: found}
}

// ChooseBetween chooses all changes between the times since and until, inclusive. The time until may be zero. Expiries are
// routine, so it chooses them only if there are no other changes in the range.
func ChooseBetween(changes []GroupChange, since, until time.Time) Choice {
	q := history.Query{Since: since, Until: until}
	changes = slices.DeleteFunc(changes, func(c GroupChange) bool { return !q.Overlaps(c.At, c.At) })
	selected := filter(Batches(changes), (*Batch).isSelected)
	if others := filter(selected, func(b *Batch) bool { return !b.isExpiry() }); len(others) > 0 {
		selected = others
	}
	return Choice{Batches: selected}
}

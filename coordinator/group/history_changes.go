package group

import (
	"cmp"
	"slices"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
)

var noPosition = history.Position{Offset: history.None, LeaderEpoch: -1}

// positionOf returns an offset as the history stores it.
func positionOf(o *state.Offset) history.Position {
	return history.Position{Offset: o.Offset, Committed: o.Committed, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata, TopicID: o.TopicID}
}

// changesOf returns the offset changes that the records make, sorted by partition. g is nil if the group has no records yet.
func changesOf(g *state.Group, recs []state.Record) []history.Change {
	var all []history.Change
	isSorted := true // the changes so far are sorted, and contain no partition twice
	for i := range recs {
		r := &recs[i]
		if r.Kind != state.KindOffset || r.Txn.Kind == storage.Pending {
			continue
		}
		c := history.Change{Topic: r.Topic, Partition: r.Partition, Before: noPosition, After: noPosition}
		if !r.Tombstone {
			c.After = positionOf(&r.Offset)
		}
		if g != nil {
			if o, has := g.Offset(r.Topic, r.Partition); has {
				c.Before, c.Context = positionOf(&o), o.Habit.Context(r.Offset.Habit)
			}
		}
		if all == nil {
			all = make([]history.Change, 0, len(recs)-i)
		} else if compareChanges(all[len(all)-1], c) >= 0 {
			isSorted = false
		}
		all = append(all, c)
	}
	if !isSorted {
		slices.Reverse(all) // so that CompactFunc keeps the last record of each partition
		slices.SortStableFunc(all, compareChanges)
		all = slices.CompactFunc(all, func(a, b history.Change) bool { return compareChanges(a, b) == 0 })
	}
	return slices.DeleteFunc(all, func(c history.Change) bool { return c.Before.IsSame(c.After) })
}

func compareChanges(a, b history.Change) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// Package changes finds out how a step changes the committed offsets of a group, and tells resets from ordinary commits.
// It looks at the step's records and at the hard state before them, so it needs no help from the handlers.
package changes

import (
	"cmp"
	"slices"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/storage"
)

var none = history.Position{Offset: history.None, LeaderEpoch: -1}

// Position returns an offset as the history stores it.
func Position(o *state.Offset) history.Position {
	return history.Position{Offset: o.Offset, Committed: o.Committed, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata, TopicID: o.TopicID}
}

// Of returns the partitions whose committed offsets the records move, in order. g is nil if the group has no records yet.
func Of(g *state.Group, recs []state.Record) []history.Change {
	var all []history.Change
	for i := range slices.Backward(recs) { // the last record of a partition counts
		r := &recs[i]
		if r.Kind != state.KindOffset || r.Txn.Kind == storage.Pending {
			continue
		}
		c := history.Change{Topic: r.Topic, Partition: r.Partition, Before: none, After: none}
		if !r.Tombstone {
			c.After = Position(&r.Offset)
		}
		if g != nil {
			if o, has := g.Offset(r.Topic, r.Partition); has {
				c.Before = Position(&o)
			}
		}
		all = append(all, c)
	}
	slices.SortStableFunc(all, compare)
	all = slices.CompactFunc(all, func(a, b history.Change) bool { return compare(a, b) == 0 })
	return slices.DeleteFunc(all, func(c history.Change) bool { return c.Before.Offset == c.After.Offset })
}

func compare(a, b history.Change) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// GoBack reports whether a record of a commit has a lower offset than its partition. Unlike Of, it is cheap.
func GoBack(g *state.Group, recs []state.Record) bool {
	for i := range recs {
		if g != nil && g.GoesBack(&recs[i]) {
			return true
		}
	}
	return false
}

// IsForward reports whether a change raises an offset.
func IsForward(c history.Change) bool { return c.After.Offset > c.Before.Offset }

package plans

import (
	"slices"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/history"
)

const (
	// maxKeptChanges limits the memory of the histories that an undo keeps, to about 80 MB. Each event and each kept history
	// counts as changesPerEvent changes, in addition to the changes that it contains.
	maxKeptChanges  = 400_000
	changesPerEvent = 2
)

// keptHistory is a group's history, as an undo of many groups has read it to choose the changes. If the group still has the same
// offsets, its plan uses these events. That plan equals one that was made at the time of the read, and Apply checks it like any
// other.
type keptHistory struct {
	events, pauses []history.Event
	offsets        []cluster.Offset // sorted; read just before the events
}

// keep stores a group's history for its plan, unless the memory is used up.
func (h *manyHistories) keep(id string, j inspect.Judged, pauses []history.Event) {
	size := changesPerEvent + len(j.Current)/3 // an offset takes a third of the memory of a change
	for _, e := range j.Events {
		size += changesPerEvent + len(e.Changes)
	}
	if len(j.Current) == 0 || j.Warnings != nil || h.keptChanges+size > maxKeptChanges {
		return
	}
	k := &keptHistory{events: j.Events, pauses: slices.Clip(pauses), offsets: make([]cluster.Offset, len(j.Current))}
	for i, c := range j.Current {
		k.offsets[i] = cluster.Offset{Topic: c.Topic, Partition: c.Partition, Offset: c.After.Offset, LeaderEpoch: c.After.LeaderEpoch, Metadata: c.After.Metadata}
	}
	slices.SortFunc(k.offsets, func(a, b cluster.Offset) int { return a.TopicPartition().Compare(b.TopicPartition()) })
	h.kept[id], h.keptChanges = k, h.keptChanges+size
}

// explains reports whether the history was read while the group had its current offsets. k may be nil.
func (k *keptHistory) explains(g *inspect.Group) bool {
	return k != nil && !g.IsAtBroker && slices.Equal(k.offsets, g.Offsets)
}

package group

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Residents returns two unsorted lists of group ids: the groups that are in memory, and those that are only on disk.
func (m *Machine) Residents() (resident, stored []string) {
	for e := range m.dir.Unsorted() {
		switch {
		case !e.exists():
		case e.InMemory:
			resident = append(resident, e.id)
		default:
			stored = append(stored, e.id)
		}
	}
	return resident, stored
}

// Scanned is the part of a group's state that is needed to compute its lag.
type Scanned struct {
	ID           string
	Offsets      []entity.Offset  // the committed ones; those of a topic are adjacent
	Pending      []entity.Pending // the offsets of open transactions
	Committed    time.Time        // time of the latest commit; zero if the group is not in memory
	Emptied      time.Time        // when the last member left; zero if the group has members, has never had any, or is not in memory
	Members      *Observed        // nil if there are none
	IsUnreadable bool
}

// ScanBatch is the result of Scan. The next Scan reuses its memory.
type ScanBatch struct {
	Groups  []Scanned
	Evicted []string // groups that are no longer in memory
	offsets []entity.Offset
}

// Scan copies the first groups in ids into a batch, and returns the remaining ids. It copies only a few, so that requests do not
// wait long. It does not count as a use of the groups.
func (m *Machine) Scan(ids []string, b *ScanBatch) (rest []string) {
	const mostWork, groupWork, memberWork = 4096, 10, 50 // costs, as multiples of the time to copy one offset
	b.Groups, b.Evicted, b.offsets = b.Groups[:0], b.Evicted[:0], b.offsets[:0]
	for work := 0; len(ids) > 0 && work+len(b.offsets) < mostWork; ids, work = ids[1:], work+groupWork {
		e := m.dir.Find(ids[0])
		if e == nil || !e.exists() {
			continue
		}
		if !e.InMemory {
			b.Evicted = append(b.Evicted, e.id)
			continue
		}
		s, first := Scanned{ID: e.id, IsUnreadable: e.quarantined}, len(b.offsets)
		if g := m.hard.Group(e.id); g != nil {
			g.EachOffset(func(topic string, partition int32, o state.Offset) {
				b.offsets = append(b.offsets, entity.Offset{Topic: topic, Partition: partition, Offset: o.Offset, Committed: max(o.Committed.UnixMilli(), 0)})
				if o.Committed.After(s.Committed) {
					s.Committed = o.Committed
				}
			})
			s.Offsets = b.offsets[first:len(b.offsets):len(b.offsets)]
			s.Pending = pendingOf(g)
		}
		if e.members != nil && !e.members.Empty() {
			s.Members = new(e.members.Observe())
			work += memberWork * len(s.Members.Members)
		} else if e.members != nil && e.members.ProtocolType() != "" {
			s.Emptied, _ = e.members.RetentionStart(time.Time{})
		}
		b.Groups = append(b.Groups, s)
	}
	return ids
}

func pendingOf(g *state.Group) (all []entity.Pending) {
	if g.Pending() == 0 {
		return nil
	}
	g.EachPending(func(r state.Record) {
		all = append(all, entity.Pending{Partition: entity.PartitionOf(r.Topic, r.Partition), ProducerID: r.Txn.Producer})
	})
	return all
}

package group

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/lag"
)

// Census contains the number of groups for each Kind.
type Census map[Kind]int

// Kind consists of a group's protocol and its state. Both have the names that Kafka's clients know.
type Kind struct{ Protocol, State string }

// Census adds the groups of the shard to c. It visits every group, so it must not be called often.
func (m *Machine) Census(c Census) {
	var previous Kind // the kind of the last n groups, which are added to c together because that is faster
	n := 0
	for e := range m.dir.Unsorted() {
		if !e.exists() {
			continue
		}
		kind := Kind{kindNames[e.kind], e.state()}
		if !e.isSupported() {
			kind.State = stateUnknown // kcoord does not know whether the group has members
		}
		if kind != previous {
			c.add(previous, n)
			previous, n = kind, 0
		}
		n++
	}
	c.add(previous, n)
}

func (c Census) add(k Kind, n int) {
	if n > 0 {
		c[k] += n
	}
}

// Resident returns the number of groups and offsets in memory. It must not be called during a step.
func (m *Machine) Resident() (n int) {
	for e := range m.dir.Unsorted() {
		if !e.InMemory {
			continue
		}
		if g := m.hard.Group(e.id); g != nil {
			n += 1 + g.Offsets()
		}
	}
	return n
}

// Exists reports whether the shard has a group, in memory or not.
func (m *Machine) Exists(id string) bool {
	e := m.dir.Find(id)
	return e != nil && e.exists()
}

// Residents returns the ids of the groups that are in memory, and of the other groups. They are not sorted.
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

// Scanned is the state of a group from which its lag follows.
type Scanned struct {
	ID           string
	Offsets      []lag.Offset // the committed ones; those of a topic are adjacent
	Committed    time.Time    // of the latest commit; zero if the group is not in memory
	Members      *Observed    // nil if there are none
	IsUnreadable bool
}

// ScanBatch is the result of Scan. The next Scan reuses its memory.
type ScanBatch struct {
	Groups  []Scanned
	Evicted []string // groups that are no longer in memory
	offsets []lag.Offset
}

// Scan copies the first few of some groups into a batch, so that requests do not wait long. It returns the remaining
// ids. It does not count as a use of the groups.
func (m *Machine) Scan(ids []string, b *ScanBatch) (rest []string) {
	const mostWork, groupWork, memberWork = 4096, 10, 50 // the unit is the time for one offset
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
				b.offsets = append(b.offsets, lag.Offset{Topic: topic, Partition: partition, Offset: o.Offset})
				if o.Committed.After(s.Committed) {
					s.Committed = o.Committed
				}
			})
			s.Offsets = b.offsets[first:len(b.offsets):len(b.offsets)]
		}
		if e.members != nil && !e.members.Empty() {
			s.Members = new(e.members.Observe())
			work += memberWork * len(s.Members.Members)
		}
		b.Groups = append(b.Groups, s)
	}
	return ids
}

// quarantined returns the groups in quarantine, with their unreadable records.
func (m *Machine) quarantined() []Quarantine {
	var out []Quarantine
	for e := range m.dir.All() {
		if !e.quarantined {
			continue
		}
		q := Quarantine{Group: e.id}
		m.hard.Group(e.id).Problems(func(r state.Record) {
			q.Problems = append(q.Problems, Problem{Key: r.Key, Value: r.Value, Err: r.Problem})
		})
		out = append(out, q)
	}
	return out
}

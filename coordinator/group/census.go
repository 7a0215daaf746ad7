package group

import "github.com/kcoord/kcoord/coordinator/group/state"

// Census contains the number of groups for each Kind.
type Census map[Kind]int

// Kind consists of a group's protocol and its state. Both have the names that Kafka's clients know.
type Kind struct{ Protocol, State string }

// Census adds the groups of the shard to c. It visits every group, so it must not be called often.
func (m *Machine) Census(c Census) {
	var previous Kind // the kind of the last n groups; adding them to c in one go is faster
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

// Resident returns the number of groups and offsets in memory. It must not be called while the machine handles a request or a
// timer.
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

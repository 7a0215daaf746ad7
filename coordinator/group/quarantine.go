package group

import "github.com/kcoord/kcoord/coordinator/group/state"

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

package group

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

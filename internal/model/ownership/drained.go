package ownership

import "strings"

// StaticMember is a group member with an instance id. Its ID is empty while it joins again after its removal.
type StaticMember struct{ Instance, ID string }

// drainedMembers holds the static members that the latest give-back has removed. Each one joins again and gets a new
// member id, so its coordinator takes a late request with the old id for that of a duplicate instance.
type drainedMembers struct {
	ids   map[string]string // by instance id
	bytes int
}

// NoteDrained remembers that a give-back has removed a member. The note is soft state, and the next give-back drops it.
func (s *State) NoteDrained(m StaticMember) {
	if s.drained == nil {
		s.drained = &drainedMembers{ids: map[string]string{}}
	}
	s.drained.ids[strings.Clone(m.Instance)] = strings.Clone(m.ID)
	s.drained.bytes += mapEntry + len(m.Instance) + len(m.ID)
}

// WasDrained reports whether a fenced member has lost its member id in a give-back, and not to a duplicate instance.
func (s *State) WasDrained(m StaticMember) bool {
	if s.drained == nil {
		return false
	}
	id, ok := s.drained.ids[m.Instance]
	return ok && (m.ID == id || m.ID == "")
}

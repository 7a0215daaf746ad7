package ownership

import "strings"

// StaticMember is a group member with an instance id. ID is its member id, which is empty while a removed member is joining
// again.
type StaticMember struct{ Instance, ID string }

// drainedMembers holds the static members that kcoord removed when it last gave the group back to the broker. Each of them joins
// again and gets a new member id. If a request with the old member id arrives after that, the coordinator mistakes it for a
// request from a duplicate instance.
type drainedMembers struct {
	ids   map[string]string // by instance id
	bytes int
}

// NoteDrained remembers that kcoord has removed a member to give its group back to the broker. This is soft state, and the next
// give-back clears it.
func (s *State) NoteDrained(m StaticMember) {
	if s.drained == nil {
		s.drained = &drainedMembers{ids: map[string]string{}}
	}
	s.drained.ids[strings.Clone(m.Instance)] = strings.Clone(m.ID)
	s.drained.bytes += mapEntry + len(m.Instance) + len(m.ID)
}

// WasDrained explains why a static member was fenced. It returns true if kcoord removed the member in order to give its group
// back to the broker. In that case the cause was not a duplicate instance.
func (s *State) WasDrained(m StaticMember) bool {
	if s.drained == nil {
		return false
	}
	id, ok := s.drained.ids[m.Instance]
	return ok && (m.ID == id || m.ID == "")
}

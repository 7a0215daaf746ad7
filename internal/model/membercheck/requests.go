package membercheck

// Guard is a request about a group that the broker owns. It turns on or off kcoord's check that the group's transactional commits
// name a member. The response is a group.Done.
type Guard struct {
	Group string
	IsOn  bool
	// HasConsumers is stored in Record.HasConsumers.
	HasConsumers bool
}

// Entity implements group.Request.
func (r Guard) Entity() (string, bool) { return r.Group, true }

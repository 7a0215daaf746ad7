package membercheck

import "time"

// Begin is a request that tells a group when a producer started, or when it last committed. It is sent just after the group has
// refused a commit of that producer. The response is a group.Done.
type Begin struct {
	Group, TransactionalID string
	At                     time.Time // zero: unknown
	// LastCommit is set for a group that the broker owns. It is the time of the group's latest commit, which may be an
	// auto-commit.
	LastCommit time.Time
}

// Guard is a request about a group that the broker owns. It turns on or off kcoord's check that the group's transactional commits
// name a member. The response is a group.Done.
type Guard struct {
	Group string
	IsOn  bool
}

// Follow is a request that tells the state machine a group's committed offsets. It is for groups that the broker owns while
// kcoord still checks their transactional commits. The response is a group.Done.
type Follow struct {
	Group   string
	Offsets []Offset
}

// Entity implements group.Request.
func (r Guard) Entity() (string, bool) { return r.Group, true }

// Entity implements group.Request.
func (r Follow) Entity() (string, bool) { return r.Group, true }

// Expire deletes the Record of a group if its retention time is over. The response is a group.Done.
type Expire struct{ Group string }

// Entity implements group.Request.
func (r Begin) Entity() (string, bool) { return r.Group, true }

// Entity implements group.Request.
func (r Expire) Entity() (string, bool) { return r.Group, true }

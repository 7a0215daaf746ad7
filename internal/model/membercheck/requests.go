package membercheck

import "time"

// Begin tells a group when the producer that it has just refused has started or last committed. The response is a group.Done.
type Begin struct {
	Group, TransactionalID string
	At                     time.Time // zero: unknown
	// LastCommit is the time of a guarded group's latest commit, which may be an auto-commit.
	LastCommit time.Time
}

// Guard turns the check on or off for the time in which the broker has a group. The response is a group.Done.
type Guard struct {
	Group string
	IsOn  bool
}

// Follow tells a guarded group its committed offsets. The response is a group.Done.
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

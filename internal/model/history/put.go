package history

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Record is a history record. A nil Value deletes it.
type Record struct{ Key, Value []byte }

// Put is a request that writes or deletes history records together. The state machines of groups and of transactional ids both
// handle it. Name only selects the shard, so they do not load that group or id. Put works whether kcoord or the broker owns the
// group or id, and even if the history is turned off.
//
// The reply is nil, and the caller must not change the records before it arrives. A Put without records waits until all earlier
// writes of the shard are durable.
type Put struct {
	entity.Name
	Records []Record
}

// Entity implements the Request interfaces of both the group and the transaction state machine.
func (p Put) Entity() (id string, one bool) { return p.ID, false }

// Written is an effect that the state machines of groups and of transactional ids emit. It reports that the record of an event is
// durable. Periodic samples of offsets have no such effect.
type Written struct {
	Key
	Bytes int // the size of the record's key and value, minus the size of any record that it overwrites
	Hint  Hint
	// Commit is the encoded event, if the event is an offset commit that replaces an earlier offset. Otherwise it is empty.
	Commit string
}

// Hint marks an event that may matter when kcoord diagnoses a group's problems. It gives the reason to read the group's history.
type Hint uint8

const (
	NoHint Hint = iota
	// MayBeReset means that the event may be an accidental reset or deletion of offsets. restore.Mistakes decides whether it is.
	MayBeReset
	IsRebalance
	IsExpiry
)

// HintOf returns the Hint for an event. A commit that jumps far ahead gets MayBeReset for that jump only if kcoord knows how far
// the group's commits usually advance. kcoord does not know that when a group is new, or after a restart. Without the condition,
// every group would get MayBeReset at those times.
func HintOf(e *Event) Hint {
	isJump := func(c Change) bool {
		step := c.After.Offset - c.Before.Offset
		return c.Before.Offset >= 0 && c.Committer != UnknownCommitter && c.Usual > 0 && step > MinJump && step/JumpFactor > c.Usual.Records()
	}
	switch e.Kind {
	case Rebalanced:
		return IsRebalance
	case Reset, Rewind:
		return MayBeReset
	case Committed:
		if len(e.Starts) > 0 || (!e.Sender().IsMember() && slices.ContainsFunc(e.Changes, isJump)) {
			return MayBeReset
		}
	case OffsetsDeleted, GroupDeleted:
		if e.Origin() != TopicDeleted && len(e.Changes) > 0 {
			return MayBeReset
		}
	case OffsetsExpired, GroupExpired:
		if len(e.Changes) > 0 {
			return IsExpiry
		}
	}
	return NoHint
}

// News describes the events that a node has written during a period of time.
type News struct {
	// Changed lists the groups with new events that may change the result of restore.Mistakes. Each value is the time of the
	// group's first new event.
	Changed map[string]time.Time
	// Commits has the recently written events that describe offset commits.
	Commits []Written
}

// RecentCommit is how long a commit counts as recent. During that time, kcoord checks whether the commit has jumped over deleted
// records, that is, whether the group's previous offset was below the log start offset. See LogStart.
const RecentCommit = 30 * time.Second

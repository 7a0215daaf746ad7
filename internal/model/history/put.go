package history

import (
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Record is a history record. A nil Value deletes it.
type Record struct{ Key, Value []byte }

// Put writes or deletes history records in one step. The state machines of groups and of transactional ids both handle it. They
// do not load the group or id, which only selects the shard. Put works whether kcoord or the broker owns the group or id, and
// even if the history is turned off. The records must not change until the reply, which is nil. A Put without records waits until
// all earlier steps are durable.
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
	Bytes int // the size of the key and the value, minus that of the record that this one overwrites
	Hint  Hint
	// Commit is the encoded event, if the event is an offset commit that replaces an earlier offset. Otherwise it is empty.
	Commit string
}

// Hint says why a diagnosis may have to read the history of a group.
type Hint uint8

const (
	NoHint Hint = iota
	// MayBeReset means that the event may be an accidental reset or deletion of offsets. restore.Mistakes decides whether it is.
	MayBeReset
	IsRebalance
	IsExpiry
)

// HintOf returns the hint for an event. A commit that jumps far ahead counts as a possible reset only if kcoord knows how far the
// group's commits usually advance. Without that condition, every group would get a hint when it starts and after each restart.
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
		if len(e.Starts) > 0 || e.Origin() == PastRefused || (!e.Sender().IsMember() && slices.ContainsFunc(e.Changes, isJump)) {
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

// RecentCommit is how long after a commit kcoord still checks whether the group's previous offset was below the log start offset.
// See LogStart.
const RecentCommit = 30 * time.Second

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

// Entity makes Put a request to both state machines, that of groups and that of transactional ids.
func (p Put) Entity() (id string, one bool) { return p.ID, false }

// Written is an effect that the state machines of groups and of transactional ids emit. It reports that the record of an event is
// durable. Periodic samples of offsets have no such effect.
type Written struct {
	Key
	Bytes int // of the key and the value; for a repeated event, by how much they have grown
	Hint  Hint
	// Commit is the stored form of the event if it is a commit that replaces an offset. Otherwise it is empty.
	Commit string
}

// Hint says why a diagnosis may have to read the history of a group.
type Hint uint8

const (
	NoHint Hint = iota
	// MayBeReset means that restore.Mistakes may find a mistake in the event.
	MayBeReset
	IsRebalance
	IsExpiry
)

// HintOf returns the hint for an event. A forward commit gets no hint while the usual size of the group's commits is unknown,
// because every group has such commits at its start and after a restart.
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

// News describes the events that a node has written in some time.
type News struct {
	// Changed has the groups whose mistakes may have changed, each with the time of its first new event.
	Changed map[string]time.Time
	// Commits has the recent events of commits.
	Commits []Written
}

// RecentCommit is the age up to which a commit is compared with the start of its log. See LogStart.
const RecentCommit = 30 * time.Second

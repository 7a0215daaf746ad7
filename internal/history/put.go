package history

import (
	"slices"

	"github.com/kcoord/kcoord/internal/entity"
)

// Record is a history record. A nil Value deletes it.
type Record struct{ Key, Value []byte }

// Put writes or deletes history records in one step. Both machines handle it without loading an entity, whoever owns the
// name, and even if the history is turned off. The name only selects the shard. The records must not change until the
// reply, which is nil. A Put without records waits until all earlier steps are durable.
type Put struct {
	entity.Name
	Records []Record
}

// Entity makes Put a request of both machines.
func (p Put) Entity() (id string, one bool) { return p.ID, false }

// Written is an effect of both machines. It reports that the record of an exact event is durable.
type Written struct {
	Key
	Bytes int // of the key and the value; for a repeated event, by how much they have grown
	Hint  Hint
}

// Hint says why a diagnosis may have to read the history of a group.
type Hint uint8

const (
	NoHint Hint = iota
	// MayBeReset means that restore.Judge may find a reset in the event, or that the event deletes offsets.
	MayBeReset
	IsRebalance
)

// HintOf returns the hint for an event. It has none for the first commit after a restart, because all groups have one.
func HintOf(e *Event) Hint {
	isJump := func(c Change) bool {
		step := c.After.Offset - c.Before.Offset
		return c.Before.Offset >= 0 && c.Committer != UnknownCommitter && step > MinJump && step/JumpFactor > c.Usual.Records()
	}
	switch {
	case e.Kind == Rebalanced:
		return IsRebalance
	case (e.Kind == OffsetsDeleted || e.Kind == GroupDeleted) && e.Detail != TopicDeleted && len(e.Changes) > 0:
		return MayBeReset
	case e.Kind == Reset, e.Kind == Rewind, e.Kind == Committed && !e.Sender().IsMember() && slices.ContainsFunc(e.Changes, isJump):
		return MayBeReset
	}
	return NoHint
}

package ownership

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Phase is a stage in the move of a group or transactional id between the broker and kcoord. Each Mover defines its own phases.
// The values are stored, so they must not change.
type Phase string

// Done is the phase that ends a move, whether it was finished or undone. It is never stored.
const Done Phase = "done"

// Restored is the phase in which each group or transactional id from a restored log begins. Its requests wait until kcoord has
// compared it with the broker's state.
const Restored Phase = "restored"

// Move is the record of an unfinished move of a group or transactional id between the broker and kcoord. It is stored as JSON.
type Move struct {
	To    Owner `json:"to"`
	Phase Phase `json:"phase"`
	// Serves is the owner of the group or transactional id during the phase. If it is Nobody, requests for the group or id wait.
	// In the phase Done, Serves is the final owner.
	//
	// If the final owner is the broker, the Mover must first delete the group's or id's Kafka records from kcoord's log. It need
	// not delete the private records: State does that when the move ends.
	Serves Owner `json:"serves"`
	// Data is the Mover's own state. Only the Mover interprets it.
	Data []byte `json:"data,omitempty"`
	// Problem says why the move is being undone.
	Problem string `json:"problem,omitempty"`
	// Cause says why kcoord has begun the move by itself. All phases keep it.
	Cause string `json:"cause,omitempty"`

	// Began, Stamp, IsResumed and IsRetried are set by the caller of Mover.Step. A Mover may also set Began, to restart the time
	// limits of the move.
	Began time.Time `json:"began"`
	Stamp Stamp     `json:"stamp"`
	// IsResumed is true if this phase was read back from the log: after a restart, a change of the leader, or a failed write to
	// the log.
	IsResumed bool `json:"-"`
	// IsRetried is true if the previous attempt at this phase has failed.
	IsRetried bool `json:"-"`
	// YieldsToCommits makes the first phase fail with ErrCommitInFlight while the broker has not answered a transactional commit.
	YieldsToCommits bool `json:"-"`
}

// Record returns the key and the value of the record that logs the move of a group or transactional id.
func (m Move) Record(id string) (key, value []byte) {
	value, _ = json.Marshal(m) // cannot fail for these types
	return keyOf(MovePrefix, id), value
}

// Restore is a request that removes a group's members after kcoord's log was restored. Only the state machine of groups handles
// it. The response is nil.
type Restore struct {
	entity.Name
	Renews bool // also restart the retention time of old offsets
}

func (Restore) isOwnership() {}

// Moving is a group or transactional id with its unfinished move between the broker and kcoord.
type Moving struct {
	entity.Name
	Move
}

// Mover carries out the phases that move either groups or transactional ids between the broker and kcoord.
type Mover interface {
	// Step carries out the logged phase, and returns the move with its next phase. The caller logs that phase, and then calls
	// Step again. After an error, the caller backs off and repeats the phase. A restart after a crash repeats it too, so a phase
	// must be safe to repeat. To give up, return a phase that undoes the move. ctx ends when the node closes.
	Step(ctx context.Context, id string, m Move) (Move, error)
}

// Errors of a move that cannot begin.
var (
	ErrMoving     = errors.New("another move of this group or transactional id is not finished")
	ErrWrongOwner = errors.New("the owner of this group or transactional id has changed")
	ErrOff        = errors.New("kcoord leaves no groups or transactional ids to this broker")
)

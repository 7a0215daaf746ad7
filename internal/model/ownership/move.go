package ownership

import (
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Phase is a stage of a move. Each Mover names its own. The names are stored, so they must not change.
type Phase string

// Done is the phase that ends a move, whether it was finished or undone. It is never stored.
const Done Phase = "done"

// Restored is the only phase of a name from a restored log. It holds the name until it is compared with the broker.
const Restored Phase = "restored"

// Move is the record of an unfinished move. It is stored as JSON.
type Move struct {
	To    Owner `json:"to"`
	Phase Phase `json:"phase"`
	// Serves is the owner during the phase, and Nobody holds the name's requests. With Done it is the owner from now on.
	// Before a move ends at the broker, its Mover must delete Kafka's records of the name. The private records are deleted
	// together with the move.
	Serves Owner `json:"serves"`
	// Data belongs to the Mover.
	Data []byte `json:"data,omitempty"`
	// Problem says why the move is being undone.
	Problem string `json:"problem,omitempty"`
	// Accepted names a risk that the plan of the move has accepted. It belongs to the Mover, and all phases keep the value of the
	// first. Records from before 0.6.0 lack it, so the empty value must accept nothing.
	Accepted string `json:"accepted,omitempty"`
	// Cause says why kcoord has begun the move by itself. All phases keep it.
	Cause string `json:"cause,omitempty"`

	// The driver sets the following fields. A Mover may set Began to restart its time limits.
	Began time.Time `json:"began"`
	Stamp Stamp     `json:"stamp"`
	// IsResumed is true if an earlier start or leader logged this phase.
	IsResumed bool `json:"-"`
	// IsRetried is true if the previous attempt at this phase has failed.
	IsRetried bool `json:"-"`
}

// Record returns the key and the value of the record that logs the move for a name.
func (m Move) Record(id string) (key, value []byte) {
	value, _ = json.Marshal(m) // cannot fail for these types
	return keyOf(MovePrefix, id), value
}

// Restore removes the members of a restored group. Only the machine of groups handles it. The response is nil.
type Restore struct {
	entity.Name
	Renews bool // also restart the retention time of old offsets
}

func (Restore) isOwnership() {}

// Moving is a name with its unfinished move.
type Moving struct {
	entity.Name
	Move
}

// Mover knows the phases of moves for one kind of names.
type Mover interface {
	// Step carries out the logged phase, and returns the move with its next phase. The driver logs it, and then calls
	// Step again. After an error the driver backs off and repeats the phase, and so does the next start after a crash. So
	// a phase must be safe to repeat. To give up, return a phase that undoes the move. ctx ends when the node closes.
	Step(ctx context.Context, id string, m Move) (Move, error)
}

// Errors of a move that cannot begin.
var (
	ErrMoving     = errors.New("another move of this group or transactional id is not finished")
	ErrWrongOwner = errors.New("the owner of this group or transactional id has changed")
	ErrOff        = errors.New("kcoord leaves no groups or transactional ids to this broker")
)

package ownership

import (
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Request is a request for State.Handle. It is handled even if its group or transactional id is in quarantine because of an
// unreadable record. Only a Question waits for a change of the owner, or for the broker.
type Request interface {
	Entity() (id string, one bool)
	isOwnership()
}

// Learn tells the state machine who owns a group or transactional id that kcoord has not stored. The response is nil.
type Learn struct {
	entity.Name
	Answer
}

// Inspect asks for all that the state machine knows about the owner of a group or transactional id. The response is a Status.
type Inspect struct{ entity.Name }

// Status is the response to Inspect.
type Status struct {
	Owner     Owner // Nobody: held or unknown
	Move      *Move // nil: none
	IsGuarded bool
	// Askers says when kcoord last forwarded a request of each member to the broker. It is soft state.
	Askers     map[string]time.Time
	Passed     time.Time         // the same for any member or commit
	TxnCommits TxnCommits        // soft state, too
	Records    map[string][]byte // the private records, by label
}

// Write writes private records in one step. The response is a bool that says whether they were written. They are written only if
// kcoord has the group or transactional id, or a Move of it is logged. So a late write cannot take it back from the broker.
type Write struct {
	entity.Name
	Records []Record
}

// Log logs a phase of a Move. Only the driver of moves may send it, because the driver must then wake the waiting requests. The
// response is nil or an error.
type Log struct {
	entity.Name
	Move    Move
	IsFirst bool
}

// Ask is a Question together with a fresh Stamp, which is used if the question claims the group or transactional id for the
// broker.
type Ask struct {
	Question
	Fresh Stamp
}

func (Learn) isOwnership()   {}
func (Inspect) isOwnership() {}
func (Write) isOwnership()   {}
func (Log) isOwnership()     {}
func (Ask) isOwnership()     {}

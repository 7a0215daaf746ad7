package ownership

import (
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Request is a request that State.Handle handles, also for names that are in quarantine. Only a Question waits for a
// move or for the broker.
type Request interface {
	Entity() (id string, one bool)
	isOwnership()
}

// Learn tells the machine who gets a name that kcoord does not have. The response is nil.
type Learn struct {
	entity.Name
	Answer
}

// Inspect asks for all that the machine knows about a name's owner. The response is a Status.
type Inspect struct{ entity.Name }

// Status is the response to Inspect.
type Status struct {
	Owner     Owner // Nobody: held or unknown
	Move      *Move // nil: none
	IsGuarded bool
	// Askers says when each member last passed through kcoord to the broker. It is soft state.
	Askers     map[string]time.Time
	Passed     time.Time         // the same for any member or commit
	TxnCommits TxnCommits        // soft state, too
	Records    map[string][]byte // the private records, by label
}

// Write writes private records in one step. The response is a bool. It is false, and nothing is written, unless kcoord
// has the name or a move of it is logged. So a late write cannot take a name back from the broker.
type Write struct {
	entity.Name
	Records []Record
}

// Log logs a phase of a move. Only the driver sends it, because it must wake the waiting requests. The response is nil or
// an error.
type Log struct {
	entity.Name
	Move    Move
	IsFirst bool
}

// Ask is a Question with the stamp that a claim gets.
type Ask struct {
	Question
	Fresh Stamp
}

func (Learn) isOwnership()   {}
func (Inspect) isOwnership() {}
func (Write) isOwnership()   {}
func (Log) isOwnership()     {}
func (Ask) isOwnership()     {}

package ownership

import (
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Request is a request for State.Handle. It is handled even if its group or transactional id has an unreadable record, and is
// therefore in quarantine. A Question may have to wait until a change of owner has ended, or until the broker has answered. Other
// requests do not wait.
type Request interface {
	Entity() (id string, one bool)
	isOwnership()
}

// Learn tells the state machine who owns a group or transactional id that kcoord has not stored. The response is nil.
type Learn struct {
	entity.Name
	Answer
	// NeedsGuard means that the broker's coordinator lacks the group, and gets it only because kcoord cannot rule out forgotten
	// offsets yet. The group becomes guarded with the first request that may create it.
	NeedsGuard bool
}

// Inspect asks for all that the state machine knows about the owner of a group or transactional id. The response is a Status.
type Inspect struct{ entity.Name }

// Status is the response to Inspect.
type Status struct {
	Owner     Owner // Nobody if a move delays the requests, or if the owner is unknown
	Move      *Move // nil: none
	IsGuarded bool
	// Askers says when kcoord last forwarded a request of each member to the broker. It is soft state.
	Askers     map[string]time.Time
	Passed     time.Time         // when kcoord last forwarded to the broker a member's request, or a request that changes the group
	TxnCommits TxnCommits        // soft state
	Records    map[string][]byte // the private records, by label
}

// Write writes kcoord's private records about a group or transactional id, in one step. The records are written only if kcoord
// has that group or id, or if a Move of it is in the log. Otherwise a late Write could make kcoord the owner again after the
// broker has taken over. The response is a bool that says whether the records were written.
type Write struct {
	entity.Name
	Records []Record
}

// Log is a request that writes a phase of a Move to the shard's log. Clients' requests may be waiting for the move, and the
// sender must wake them afterwards. So only the code that runs moves may send Log. The response is nil or an error.
type Log struct {
	entity.Name
	Move    Move
	IsFirst bool
}

// Ask is a Question together with a new Stamp. The state machine uses that Stamp if the Question makes the broker the owner of
// the group or transactional id.
type Ask struct {
	Question
	Fresh Stamp
}

func (Learn) isOwnership()   {}
func (Inspect) isOwnership() {}
func (Write) isOwnership()   {}
func (Log) isOwnership()     {}
func (Ask) isOwnership()     {}

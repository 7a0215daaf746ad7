package moves

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"
)

// Report is the plan, the progress or the result of one move. Its texts may contain names that clients have chosen.
type Report struct {
	Name   string
	Status Status
	// Detail depends on the status. For a planned move, it says how the move affects clients. For a running move, it names the
	// current step. For a refused move, it gives the reason.
	Detail string
	State  string        // the state at the old owner; "" if it is not known
	Held   time.Duration // how long the move has delayed requests; set once it has finished
	// Cancels means that the group or transactional id already has the requested owner, and that the command cancels its pending
	// move to the other owner.
	Cancels bool

	// The following fields are only set for groups.
	Type    string // classic, consumer, share or streams
	Members int
	Offsets int
	// Stays means that the group stays at the broker. The command then changes nothing, except that it may turn the group's
	// member check on or off.
	Stays bool
	// HasChangedGuard means that the command has turned the group's member check on or off.
	HasChangedGuard bool
}

// Status says how far a move has come. Any status other than Running marks the last report about a group or transactional id.
type Status string

const (
	Planned   Status = "planned" // the result of a dry run that has found no obstacle
	Running   Status = "running"
	Moved     Status = "moved"
	Waiting   Status = "waiting"   // the transactional id moves as soon as its producer can get a new producer id without an error
	Unchanged Status = "unchanged" // the group or transactional id already has the requested owner
	Refused   Status = "refused"   // the group or transactional id stays with its owner
)

// errUnchanged means that a group already has the requested owner.
var errUnchanged = errors.New("the group already has this owner")

// reporter passes on the reports of one call. Its methods are safe for concurrent use.
type reporter struct {
	mu     sync.Mutex
	report func(Report) // nil once the call has returned
}

func (r *reporter) add(rep Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.report != nil {
		r.report(rep)
	}
}

func (r *reporter) send(rep Report, status Status, detail string) {
	rep.Status, rep.Detail = status, detail
	r.add(rep)
}

func (r *reporter) refuse(rep Report, reason error) {
	if errors.Is(reason, errUnchanged) {
		r.send(rep, Unchanged, "")
	} else {
		r.send(rep, Refused, refusalText(reason))
	}
}

// Refusal returns the report of a refusal that is not about one name.
func Refusal(reason error) Report { return Report{Status: Refused, Detail: refusalText(reason)} }

// refusalText returns the reason of a refusal. It replaces Go's words for a timeout, which name no cause and no remedy.
func refusalText(reason error) string {
	const tooSlow = "the broker or kcoord's storage did not answer in time: run the command again"
	if step, isTimeout := strings.CutSuffix(reason.Error(), context.DeadlineExceeded.Error()); isTimeout {
		return step + tooSlow
	}
	return reason.Error()
}

func (r *reporter) close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.report = nil
}

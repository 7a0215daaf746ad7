package workarounds

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

const (
	// MaxRedirects is how many responses with NOT_COORDINATOR a connection gets before a follower closes it. Responses to
	// pipelined requests may count as one.
	MaxRedirects = 10
	// MaxLeaderlessTime is how long a node without a leader refuses a connection's requests before it closes the connection.
	MaxLeaderlessTime = 3 * time.Second
)

// refusals tracks the error responses that this node has sent on a connection since the node's role last changed.
type refusals struct {
	hasRedirect, hasRefusal atomic.Bool // set by NoteError, and cleared by ShouldCloseMisdirected and ShouldCloseLeaderless
	hasRefusedRecord        atomic.Bool // set by NoteError, and cleared by TakeRefusedRecord

	redirects int
	since     time.Time
}

// NoteError is called for each error code in kcoord's responses, from any goroutine.
func (c *Conn) NoteError(code int16) {
	switch code {
	case kerr.NotCoordinator.Code:
		c.refusals.hasRedirect.Store(true)
		c.refusals.hasRefusal.Store(true)
	case kerr.CoordinatorNotAvailable.Code:
		c.refusals.hasRefusal.Store(true)
	case kerr.NotEnoughReplicas.Code:
		c.refusals.hasRefusedRecord.Store(true)
		c.refusals.hasRefusal.Store(true)
	}
}

// NoteNewRole forgets the errors of the node's previous role.
func (c *Conn) NoteNewRole() {
	r := &c.refusals
	r.hasRedirect.Store(false)
	r.hasRefusal.Store(false)
	r.hasRefusedRecord.Store(false)
	r.redirects, r.since = 0, time.Time{}
}

// ShouldCloseMisdirected reports whether a follower should close the connection, because it has answered NOT_COORDINATOR at least
// MaxRedirects times. Call it after a request. It returns false if the workaround CloseMisdirected is off.
func (c *Conn) ShouldCloseMisdirected() bool {
	r := &c.refusals
	if r.hasRedirect.Swap(false) {
		r.redirects++
	}
	return r.redirects >= MaxRedirects && c.server.use(CloseMisdirected)
}

// ShouldCloseLeaderless reports whether a node without a leader should close the connection, because it has refused the client's
// requests for at least MaxLeaderlessTime. Call it after a request. It returns false if the workaround CloseLeaderless is off.
func (c *Conn) ShouldCloseLeaderless(now time.Time) bool {
	r := &c.refusals
	if !r.hasRefusal.Swap(false) {
		return false
	}
	if r.since.IsZero() {
		r.since = now
	}
	return now.Sub(r.since) >= MaxLeaderlessTime && c.server.use(CloseLeaderless)
}

// TakeRefusedRecord reports whether a record was refused since the previous call. If so, call ShouldCloseWaiting after
// MaxLeaderlessTime, unless another request arrives first.
func (c *Conn) TakeRefusedRecord() bool { return c.refusals.hasRefusedRecord.Swap(false) }

// ShouldCloseWaiting reports whether to close a connection whose producer waits long before it repeats a refused record, as
// franz-go does for 5 s. Its retry then finds the connection closed, and it connects again. isStuck means that the node has no
// leader, and that no response is pending. Any goroutine may call it.
func (c *Conn) ShouldCloseWaiting(isStuck bool) bool { return isStuck && c.server.use(CloseLeaderless) }

package sidecars

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

// Isolation detects that a sidecar is cut off from its quorum while the rest of the quorum works. Kafka keeps sending clients to
// such a sidecar until the sidecar's broker stops. A sidecar does not count as isolated merely because it knows no leader. If it
// did, a quorum that lost its majority would stop all brokers.
//
// A follower with a full or stalled disk is not isolated: it still passes requests to the leader.
type Isolation struct {
	isIsolated atomic.Bool
	judged     chan struct{}
}

// NewIsolation returns an Isolation that has not yet decided whether the sidecar is isolated. Call Run or Skip.
func NewIsolation() *Isolation { return &Isolation{judged: make(chan struct{})} }

// Judged returns a channel that is closed once Isolation has first decided whether the sidecar is isolated. Until then the
// process must not report that it is alive, because health probes of the sidecar decide whether its broker runs. If an isolated
// sidecar passed a probe after each restart, its broker would start, or the count of failed probes would return to zero.
func (i *Isolation) Judged() <-chan struct{} { return i.judged }

// Skip replaces Run in a process that is not the sidecar of a quorum. Such a process is never isolated.
func (i *Isolation) Skip() { close(i.judged) }

// ErrIsolated is the error that Check returns for an isolated sidecar.
var ErrIsolated = errors.New("this sidecar is cut off from its quorum, which works without it, so its broker must stop: " +
	"check the network between the quorum ports, quorum.ssl.* and quorum.node.principals")

const (
	// isolationDelay is the minimum time for which the quorum must work without this node before the node counts as isolated.
	isolationDelay    = 10 * time.Second
	isolationInterval = time.Second
	// evidenceLifetime is how long a LeftOut result stays valid while later checks get no answer. It keeps a single unanswered
	// check from restarting the countdown of isolationDelay.
	evidenceLifetime = 5 * time.Second
)

// Standing says whether this node is connected to its quorum, according to a single check.
type Standing int

// The possible results of checking whether this node is connected to its quorum.
const (
	NoEvidence Standing = iota
	Connected
	LeftOut // the quorum works without this node
)

// Run keeps checking whether the sidecar is isolated, until ctx ends. It calls changed whenever the result changes. The argument
// fetchTimeout is the quorum's fetch timeout.
func (i *Isolation) Run(ctx context.Context, fetchTimeout time.Duration, look func(context.Context) Standing, changed func(isIsolated bool)) {
	delay := max(isolationDelay, 3*fetchTimeout) // the other nodes need time to notice a lost leader
	markJudged := sync.OnceFunc(func() { close(i.judged) })
	judge := func(isIsolated bool) {
		if i.isIsolated.Swap(isIsolated) != isIsolated {
			changed(isIsolated)
		}
		markJudged()
	}
	var first, latest time.Time // the times of the first and the latest result in a run of LeftOut results
	for ctx.Err() == nil {
		found := look(ctx)
		switch {
		case found == LeftOut:
			latest = time.Now()
			first = cmp.Or(first, latest)
			if latest.Sub(first) >= delay {
				judge(true)
			}
		case found == Connected, time.Since(latest) >= evidenceLifetime:
			first, latest = time.Time{}, time.Time{}
			judge(false)
		}
		_ = wait.Sleep(ctx, isolationInterval) // the loop checks ctx
	}
	markJudged()
}

// Check returns ErrIsolated or nil.
func (i *Isolation) Check() error {
	if i.isIsolated.Load() {
		return ErrIsolated
	}
	return nil
}

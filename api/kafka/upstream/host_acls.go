package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/hostacl"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/wait"
)

// The pause between two reads of the ACLs is aclPauseFactor times the duration of a read, but at least minACLPause and at most
// maxACLPause.
const (
	minACLPause    = 5 * time.Second
	maxACLPause    = 30 * time.Second
	aclPauseFactor = 100
)

// The pauses after several failed reads of the ACLs. Brokers log each failure, so kcoord asks less often unless clients are
// waiting. If the broker's authorizer does not support ACLs, the pause is long, because that is unlikely to change.
const (
	failedACLPause      = time.Minute
	unsupportedACLPause = 10 * time.Minute
)

// These constants say how long kcoord uses ACLs that it can no longer read. Afterwards the ACLs are unknown, which stops clients.
const (
	// maxDeniedACLTime applies if the account lacks the right. It is enough for a tool that deletes ACLs and creates them again.
	maxDeniedACLTime = 10 * time.Second
	// maxFailedACLTime applies to failed logins and to errors of the broker, which often end by themselves. It does not apply if
	// no ACL has named a host: an outage of a token endpoint must not stop the producers of such a cluster.
	maxFailedACLTime = 5 * time.Minute
)

// maxACLFailures limits the failed reads of the ACLs in a row. If a running broker leaves this many reads unanswered, kcoord
// treats the broker as refusing to show its ACLs.
const maxACLFailures = 3

// hostACLs has the latest ACLs that a broker has shown.
type hostACLs struct {
	set     atomic.Pointer[hostacl.Set]   // nil until a broker has answered
	wake    chan struct{}                 // signals that a client waits for the first read
	attempt atomic.Pointer[chan struct{}] // closed when the current or next read has ended

	problem atomic.Pointer[string] // why the latest read has failed, and what to do

	// Only watchHostACLs uses these fields.
	failures  int          // the number of failed reads in a row; starts again when wasHidden changes
	wasHidden bool         // true if the broker refused the latest failed read (cluster.ErrHiddenACLs), false if it did not answer
	hadAny    bool         // the latest successful read, perhaps in kcoord's previous run, found an ACL that names a host
	keptSince time.Time    // when kcoord gave up on the first read after the latest successful one; zero if it has not
	reported  *hostacl.Set // the latest value for which Options.OnHostACLs has returned no error
}

func (h *hostACLs) init(isWatched bool) {
	h.wake = make(chan struct{}, 1)
	h.attempt.Store(new(make(chan struct{})))
	if !isWatched {
		h.set.Store(noACLs)
	}
}

// assumedNoACLs is the empty set of ACLs that kcoord assumes if an authorizer has answered only with errors. kcoord drops this
// assumption at once if the broker later denies it the right to read the ACLs.
var noACLs, assumedNoACLs = &hostacl.Set{}, &hostacl.Set{}

var errACLsUnknown = fmt.Errorf("%w: it has not shown its ACLs yet", ErrUnavailable)

// HostACLs returns the latest ACLs. It returns the same pointer until they change. It waits only if no broker has answered yet.
//
// If kcoord cannot read the ACLs from a running broker, they become unknown: see keepHostACLs.
func (b *Broker) HostACLs(ctx context.Context) (*hostacl.Set, error) {
	h := &b.hostACLs
	if set := h.set.Load(); set != nil {
		return set, nil
	}
	if ended := *h.attempt.Load(); h.set.Load() == nil { // check again, because a read may have just ended, and the next one may be far off
		wait.Signal(h.wake)
		if err := b.await(ctx, ended); err != nil {
			return nil, err
		}
	}
	if set := h.set.Load(); set != nil {
		return set, nil
	}
	if b.lacksAuthorizer() { // the first refresh may have ruled out an authorizer since the caller checked
		return noACLs, nil
	}
	return nil, errACLsUnknown
}

func (b *Broker) lacksAuthorizer() bool { return b.o.WatchAuthorizer && !b.MayHaveAuthorizer() }

// watchHostACLs keeps reading the ACLs. It has its own goroutine and connection, so that a long list of ACLs does not delay
// kcoord's Metadata requests.
func (b *Broker) watchHostACLs(ctx context.Context) {
	h, l := &b.hostACLs, b.link()
	l.await, l.timeout = b.awaitClusterID, markerTimeout // awaitCluster could block: with ZooKeeper, a broker becomes ready only after its sidecar has forwarded requests to it
	defer l.close()
	h.hadAny = b.o.HadHostACLs != nil && *b.o.HadHostACLs
	ready := b.ready
	for pause := minACLPause; ; {
		select {
		case <-ctx.Done():
			return
		case <-ready:
			ready = nil
		case <-h.wake:
		case <-time.After(pause):
		}
		if b.lacksAuthorizer() {
			l.close()
		} else {
			pause = b.readHostACLs(ctx, l)
		}
		close(*h.attempt.Swap(new(make(chan struct{}))))
	}
}

// readHostACLs reads the ACLs once, and returns the pause before the next read. After a failure, the previous ACLs stay in use.
func (b *Broker) readHostACLs(ctx context.Context, l *link) time.Duration {
	h := &b.hostACLs
	if err := l.open(ctx); err != nil {
		if isLoginError(err) { // clients can still log in to the broker themselves, so they must not keep waiting for the ACLs
			b.keepHostACLs(err, "correct its account's login")
		}
		return minACLPause
	}
	began := time.Now()
	set, err := hostacl.Read(Ask(func(req kmsg.Request) (kmsg.Response, error) {
		resp := req.ResponseKind()
		return resp, l.ask(ctx, req, resp)
	}), l.versions)
	if err == nil {
		h.failures = 0
		b.storeHostACLs(set)
		return min(max(aclPauseFactor*time.Since(began), minACLPause), maxACLPause)
	}
	isDenied, isHidden := errors.Is(err, kerr.ClusterAuthorizationFailed), errors.Is(err, cluster.ErrHiddenACLs)
	if isHidden != h.wasHidden {
		h.failures, h.wasHidden = 0, isHidden
	}
	known := h.set.Load()
	isRefusing := known != nil && known.WhyUnknown() != nil // kcoord refuses clients while the ACLs are unknown; a single further error must not make kcoord assume that there are no ACLs
	if h.failures++; ctx.Err() != nil || !isDenied && (!isHidden || isRefusing) && h.failures < maxACLFailures {
		return minACLPause
	}
	l.close()
	if isHidden && !isDenied && !h.hadAny { // the authorizer cannot list ACLs, so assume that it uses its own rules and has no ACLs
		if known == nil || isRefusing {
			h.failures = 1
			h.set.Store(assumedNoACLs)
		}
		if h.failures == 1 {
			b.o.Log.Warn().Err(err).Msg("the brokers' authorizer shows no ACLs, so its rules for hosts apply to kcoord's address: enforce them with a firewall")
		}
		h.problem.Store(nil)
		h.keptSince = time.Time{}
		return min(minACLPause<<min(h.failures-1, 10), unsupportedACLPause) // the error may be temporary
	}
	advice := "see the brokers' logs"
	if isDenied {
		advice, h.failures = "grant its account Describe on the cluster", 0
		h.set.CompareAndSwap(assumedNoACLs, nil)
	}
	b.keepHostACLs(err, advice)
	if isDenied || h.set.Load().WhyUnknown() != nil { // clients are waiting, or soon will be
		return minACLPause
	}
	return failedACLPause
}

// keepHostACLs lets clients continue with the previous ACLs for a limited time, and then makes the ACLs unknown. It logs each
// problem once.
func (b *Broker) keepHostACLs(cause error, advice string) {
	h := &b.hostACLs
	isDenied := errors.Is(cause, kerr.ClusterAuthorizationFailed)
	if had := b.o.HadHostACLs; had != nil && !*had && !isDenied {
		h.set.CompareAndSwap(nil, noACLs)
	}
	if h.keptSince.IsZero() {
		h.keptSince = time.Now()
	}
	age := time.Since(h.keptSince)
	isStale := isDenied && age >= maxDeniedACLTime || h.hadAny && age >= maxFailedACLTime
	problem := "kcoord cannot read the ACLs, so new ACLs for hosts do not hold: " + advice
	if known := h.set.Load(); known == nil || known.WhyUnknown() != nil || isStale {
		problem = "kcoord cannot read the ACLs, so it refuses clients from other addresses than its own: " + advice
		h.set.Store(hostacl.Unknown(errors.New(problem), cmp.Or(known, b.o.LastHostACLs))) // store a new value each time: when the pointer changes, kcoord tries again to read the ACLs over each client's own connection
	}
	if old := h.problem.Swap(&problem); old == nil || *old != problem {
		b.o.Log.Error().Err(cause).Msg(problem)
	}
}

func (b *Broker) storeHostACLs(set *hostacl.Set) {
	h, areAny := &b.hostACLs, !set.IsEmpty()
	h.hadAny, h.keptSince = areAny, time.Time{}
	h.problem.Store(nil)
	if b.o.OnHostACLs != nil && (h.reported == nil || !h.reported.Equal(set)) && b.o.OnHostACLs(set) == nil {
		h.reported = set
	}
	old := h.set.Load()
	if old != nil && old != assumedNoACLs && old.Equal(set) {
		return
	}
	h.set.Store(set)
	if areAny && (old == nil || old.WithHosts() == nil) {
		b.o.Log.Info().Msg("some ACLs name a host, so kcoord applies them to the addresses of its clients; kcoord check explains each one")
	}
}

package server

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/cmd/internal/account"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/sidecars"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage/quorum"
)

// isolation notices that a sidecar is cut off from a quorum that works. Kafka sends clients to such a sidecar until its
// broker stops. A missing leader alone is not enough, because a quorum without a majority would then stop all brokers.
//
// A follower with a full or stalled disk is not isolated: it still passes requests to the leader.
type isolation struct {
	isIsolated atomic.Bool
	// judged is closed at the first verdict. Until then the process does not report that it is alive. Otherwise each
	// restart of an isolated sidecar would start its broker, or reset the broker's count of failed probes.
	judged chan struct{}
}

var errIsolated = errors.New("this sidecar is cut off from its quorum, which works without it, so its broker must stop: " +
	"check the network between the quorum ports, quorum.ssl.* and quorum.node.principals")

const (
	// isolationDelay is the shortest time for which the quorum must work without this node.
	isolationDelay    = 10 * time.Second
	isolationInterval = time.Second
	// evidenceLifetime keeps one lost answer from restarting the delay.
	evidenceLifetime = 5 * time.Second
)

// standing is the result of one look at the quorum.
type standing int

const (
	noEvidence standing = iota
	connected
	leftOut // the quorum works without this node
)

// run keeps the verdict up to date until ctx ends, and reports its changes.
func (i *isolation) run(ctx context.Context, delay time.Duration, look func(context.Context) standing, changed func(isIsolated bool)) {
	markJudged := sync.OnceFunc(func() { close(i.judged) })
	judge := func(isIsolated bool) {
		if i.isIsolated.Swap(isIsolated) != isIsolated {
			changed(isIsolated)
		}
		markJudged()
	}
	var first, latest time.Time // of the current evidence
	for ctx.Err() == nil {
		found := look(ctx)
		switch {
		case found == leftOut:
			latest = time.Now()
			first = cmp.Or(first, latest)
			if latest.Sub(first) >= delay {
				judge(true)
			}
		case found == connected, time.Since(latest) >= evidenceLifetime:
			first, latest = time.Time{}, time.Time{}
			judge(false)
		}
		_ = wait.Sleep(ctx, isolationInterval) // the loop checks ctx
	}
	markJudged()
}

func (i *isolation) check() error {
	if i.isIsolated.Load() {
		return errIsolated
	}
	return nil
}

// watchIsolation runs until the shutdown. systemd does not ask /livez, so under its drop-ins an isolated sidecar exits.
func (s *server) watchIsolation() {
	s.isolation.judged = make(chan struct{})
	if s.quorum == nil || !s.isSidecar() {
		close(s.isolation.judged)
		return
	}
	changed := func(isIsolated bool) {
		switch {
		case !isIsolated:
			s.log.Info().Msg("this sidecar no longer asks its broker to stop")
		case s.systemd.stopsBroker:
			s.systemd.stopping()
			s.fail(errIsolated)
		default:
			s.log.Error().Msg(errIsolated.Error())
		}
	}
	delay := max(isolationDelay, 3*s.config.Quorum.FetchTimeout) // the others need time to notice a lost leader
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.isolation.run(ctx, delay, s.quorum.standing, changed) })
	s.onClose(func(context.Context) error { cancel(); running.Wait(); return nil })
}

// standing asks the other sidecars if this node has no leader. It uses their client ports, because the quorum ports may
// be the problem. Releases up to 0.4.0 give no evidence.
func (q *quorumNode) standing(ctx context.Context) standing {
	if q.roles.hasLeader() {
		return connected
	}
	status := q.replica.Status()
	if status.Role == quorum.Leader || status.SnapshotSize > 0 {
		return connected
	}
	var probes sync.WaitGroup
	defer probes.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	probes.Go(func() {
		q.roles.route(ctx) // returns when this node has a leader
		cancel()
	})
	witnesses := q.witnesses(status)
	answers := make(chan bool, len(witnesses))
	for _, ports := range witnesses {
		probes.Go(func() { answers <- q.reportsLeader(ctx, ports) })
	}
	missing := neededWitnesses(status)
	for range witnesses {
		if <-answers {
			missing--
		}
		if missing == 0 {
			return leftOut
		}
	}
	return noEvidence
}

// neededWitnesses returns how many other voters must have a leader. A voter that cannot pass requests on may still
// replicate, and the quorum may depend on that.
func neededWitnesses(s quorum.Status) int {
	if s.HasLeader && s.Role != quorum.Observer {
		return len(s.Voters)/2 + 1
	}
	return 1
}

// sidecarPort is a client port of another sidecar. All sidecars have the same listeners.
type sidecarPort struct {
	address  string
	listener config.Listener
}

// witnesses returns the ports of each other voter. A node with an empty log knows none, and tries the other brokers.
func (q *quorumNode) witnesses(status quorum.Status) map[int32][]sidecarPort {
	all := map[int32][]sidecarPort{}
	for _, v := range status.Voters {
		addresses := infoOf(v).Listeners
		for _, l := range q.s.clientListeners {
			if at, ok := addresses[l.Name]; ok && v.Node != status.Self.Node {
				all[v.Node] = append(all[v.Node], sidecarPort{net.JoinHostPort(at.Host, strconv.Itoa(at.Port)), l.config})
			}
		}
	}
	if len(all) > 0 {
		return all
	}
	for _, l := range q.s.clientListeners {
		for broker, address := range sidecars.OthersOnListener(q.s.brokerSettings.Latest().Values, l.address()) {
			all[broker] = append(all[broker], sidecarPort{address, l.config})
		}
	}
	return all
}

// reportsLeader reports whether a sidecar belongs to this quorum, and leads it or reaches its leader.
func (q *quorumNode) reportsLeader(ctx context.Context, ports []sidecarPort) bool {
	return slices.ContainsFunc(ports, func(p sidecarPort) bool {
		r, err := account.Probe(ctx, p.address, account.ThroughSidecar(p.listener.Upstream, p.listener))
		return err == nil && r.Instance == q.s.instance && r.HasLeader
	})
}

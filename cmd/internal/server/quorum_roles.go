package server

import (
	"cmp"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/controller"
	"github.com/kcoord/kcoord/api/kafka"
	"github.com/kcoord/kcoord/api/leader"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/quorum"
	"github.com/kcoord/kcoord/storage/raftlog"
)

// role is the part that this node plays during one term: leader or follower.
type role struct {
	kafka kafka.Role
	admin admin.Route
	node  *coordinator.Node // nil on a follower
	since time.Time
}

// roles tracks whether this node currently leads or follows. The old role may end after the new one has begun, so the leader's
// role and the follower's role are stored separately.
type roles struct {
	leading, following atomic.Pointer[role]
	none               role
	hasBegun           atomic.Bool                   // this process has had a role
	began              atomic.Pointer[chan struct{}] // closed when this node next becomes the leader or a follower
	ended              atomic.Pointer[time.Time]     // when the latest role ended, or the process started
	sessionsFrom       atomic.Pointer[time.Time]     // see silentLeaderGrace
}

func newRoles() *roles {
	r := &roles{}
	r.ended.Store(new(time.Now()))
	r.sessionsFrom.Store(&time.Time{})
	r.began.Store(new(make(chan struct{})))
	return r
}

func (r *roles) current() *role { return cmp.Or(r.leading.Load(), r.following.Load(), &r.none) }

func (r *roles) hasLeader() bool { return r.current() != &r.none }

func (r *roles) begin(kind *atomic.Pointer[role], next *role) {
	next.since = time.Now()
	kind.Store(next)
	r.hasBegun.Store(true)
	close(*r.began.Swap(new(make(chan struct{}))))
}

func (r *roles) end(kind *atomic.Pointer[role]) {
	r.ended.Store(new(time.Now()))
	kind.Store(nil)
}

// await waits until the current role meets a condition. It returns false if ctx ends first.
func (r *roles) await(ctx context.Context, isWanted func(*role) bool) (*role, bool) {
	for {
		began := *r.began.Load()
		if now := r.current(); isWanted(now) {
			return now, true
		}
		select {
		case <-began:
		case <-ctx.Done():
			return &r.none, false
		}
	}
}

// route is an admin.Router.
func (r *roles) route(ctx context.Context) (admin.Route, bool) {
	now, ok := r.await(ctx, func(now *role) bool { return now != &r.none })
	return now.admin, ok
}

// Role implements kafka.Quorum.
func (q *quorumNode) Role() *kafka.Role { return &q.roles.current().kafka }

// maxElection is how long FindCoordinator waits for the next leader. An election in a busy quorum can take longer. But the wait
// must be short: while the quorum has no majority, a waiting FindCoordinator also delays requests that are meant for the brokers.
// maxElection is also a part of electionWait.
const maxElection = 2 * time.Second

// AwaitLeader implements kafka.Quorum.
func (q *quorumNode) AwaitLeader(ctx context.Context) {
	if q.roles.hasLeader() {
		return
	}
	ctx, cancel := context.WithDeadline(ctx, q.roles.ended.Load().Add(maxElection))
	defer cancel()
	q.roles.route(ctx)
}

// lead opens the coordinator for one term. No state in memory survives a term: other leaders may have changed the log.
func (q *quorumNode) lead(_ storage.Term, log *raftlog.Term) (stop func(), err error) {
	node, closeNode, err := q.s.openNode(coordinator.Options{
		Backend: log, Checkpoint: log.Checkpoint, CheckVersion: q.checkVersion, Failover: q.roles.hasBegun.Load(),
		SessionsFrom: *q.roles.sessionsFrom.Load(),
		RaiseEpochAbove: func(seen int32) (int32, error) {
			lowest, err := datafolder.LowestEpoch(q.s.config.Data, seen)
			if err != nil {
				return 0, err
			}
			return log.RaiseEpoch(lowest)
		},
	})
	if err != nil {
		return nil, err
	}
	ctx, end := context.WithCancel(context.Background())
	q.roles.begin(&q.roles.leading, &role{kafka: kafka.Role{Node: node}, admin: admin.Route{Term: ctx}, node: node})
	return func() {
		q.roles.end(&q.roles.leading)
		end()
		closeNode()
	}, nil
}

// drain prepares a transfer of the leadership by waiting for the transactional writes in flight. If this node has only just
// become the leader, drain first waits until the coordinator is open. That coordinator knows which writes were answered when the
// previous leader drained.
func (q *quorumNode) drain(ctx context.Context) (resume func()) {
	q.roles.await(ctx, func(r *role) bool { return r.node != nil })
	return q.s.nodes.drainWrites(ctx)
}

// serveFollowers serves the sessions of followers until the listener is closed.
func (q *quorumNode) serveFollowers(l net.Listener) {
	for {
		nc, err := l.Accept()
		if err != nil {
			return
		}
		go q.serveFollower(nc)
	}
}

func (q *quorumNode) serveFollower(nc net.Conn) {
	// Wait briefly for this node's coordinator to open. Followers learn about a new leader before its coordinator is open.
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	r, leads := q.roles.await(ctx, func(r *role) bool { return r.node != nil })
	cancel()
	if !leads {
		nc.Close()
		return
	}
	leader.Term{
		Coordinator: r.node, GroupSettingsChanged: q.s.upstream.GroupSettingsChanged,
		TopicsChanged: q.s.upstream.Topics().Changed, TopicsChangedByName: q.s.upstream.Topics().ChangedByName,
		Owners: r.node.Owners, GuardFeatures: q.s.features.Do, Relay: q.s.kafka.Relay(&r.kafka),
		Answer: func(ctx context.Context, client, principal string, frame []byte) ([]byte, error) {
			return q.s.kafka.Answer(ctx, &r.kafka, client, principal, frame)
		},
	}.Serve(r.admin.Term, nc)
}

// followLeaders connects this node as a follower to the current leader, and reconnects after each election, until ctx ends.
func (q *quorumNode) followLeaders(ctx context.Context) {
	for ctx.Err() == nil {
		address, term := q.leaderToFollow()
		termCtx, end := context.WithCancel(ctx)
		var following sync.WaitGroup
		if address != "" {
			following.Go(func() { q.follow(termCtx, address) })
		}
		for ctx.Err() == nil {
			changed := q.replica.Changed()
			if a, t := q.leaderToFollow(); a != address || t != term {
				break
			}
			select {
			case <-changed:
			case <-ctx.Done():
			}
		}
		end()
		following.Wait()
	}
}

// leaderToFollow returns the address of the leader's quorum port, or "" if no other node leads.
func (q *quorumNode) leaderToFollow() (string, storage.Term) {
	m, term, ok := q.replica.Leader()
	at, hasEndpoint := m.Endpoint(controller.ListenerName)
	if !ok || !hasEndpoint || m.Node == q.membership.NodeID && q.replica.Status().Role == quorum.Leader {
		return "", term
	}
	return at.Address(), term
}

const (
	// sessionBackoff is how long a follower waits before it reconnects to the same leader.
	sessionBackoff = 50 * time.Millisecond
	// forwardGrace is how long admin calls that followers have forwarded to the leader may keep running after that leader's term
	// has ended. A call that transfers the leadership needs this time, because it is answered only after the end of the term.
	forwardGrace = 3 * time.Second
	// silentLeaderGrace extends the first session timeout of group members after the quorum has elected a new leader. It applies
	// if the old leader went silent without closing its connections, because the members may still be waiting for that leader.
	// Kafka gives members the same time: it replaces a silent broker only after broker.session.timeout.ms.
	silentLeaderGrace = 9 * time.Second
)

func (q *quorumNode) follow(ctx context.Context, address string) {
	for {
		if err := q.runSession(ctx, address); err != nil {
			q.s.log.Debug().Err(err).Str("leader", address).Msg("cannot start a session with the leader; trying again")
		}
		if wait.Sleep(ctx, sessionBackoff) != nil {
			return
		}
	}
}

// runSession makes this node a follower for as long as one connection to the leader lasts.
func (q *quorumNode) runSession(ctx context.Context, address string) error {
	ctx, end := context.WithCancel(ctx)
	defer end()
	dialCtx, cancel := context.WithTimeout(ctx, q.s.config.Quorum.RequestTimeout)
	nc, err := q.dial(dialCtx, address, controller.Calls)
	cancel()
	if err != nil {
		return err
	}
	session, err := leader.Open(ctx, nc)
	if err != nil {
		return err
	}
	conn, err := admin.DialLeader(func(ctx context.Context) (net.Conn, error) { return q.dial(ctx, address, controller.Admin) })
	if err != nil {
		return err
	}
	q.roles.begin(&q.roles.following, &role{kafka: kafka.Role{Leader: session}, admin: admin.Route{Leader: conn, Term: ctx}})
	<-session.Done()
	if q.replica.Status().Silence >= q.s.config.Quorum.FetchTimeout {
		q.roles.sessionsFrom.Store(new(time.Now().Add(silentLeaderGrace)))
	}
	q.roles.end(&q.roles.following)
	time.AfterFunc(forwardGrace, func() { _ = conn.Close() })
	return nil
}

// dial connects to a service of another node, if that node belongs to this quorum.
func (q *quorumNode) dial(ctx context.Context, address string, service controller.Service) (net.Conn, error) {
	return q.replica.DialService(ctx, address, byte(service))
}

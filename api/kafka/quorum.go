package kafka

import (
	"context"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/peer/nodekey"
	"github.com/kcoord/kcoord/internal/peer/relay"
	"github.com/kcoord/kcoord/internal/peer/reroute"
)

// Quorum tells a Server which node of the quorum is currently the coordinator.
type Quorum interface {
	// Role returns the current role of this node. The pointer changes with each term.
	Role() *Role
	// Leader returns the leader, if there is one and its address is known.
	Leader() (Peer, bool)
	// AwaitLeader waits briefly for an election. It returns at once if the quorum has had no leader for a while.
	AwaitLeader(ctx context.Context)
	// Standbys returns voters that may take over from the leader.
	Standbys() []Peer
	// NodeID returns the id of this node in the quorum.
	NodeID() int32
	// HasKey reports whether the key with this fingerprint belongs to a node that may lead the quorum.
	HasKey(nodekey.Fingerprint) bool
	// AgreesOnAddresses reports whether all gateways give clients the same addresses for the brokers.
	AgreesOnAddresses() bool
	// Gate returns the reroute.Gate that admits Produce requests at a broker's port. The quorum uses it to drain these requests
	// before another gateway takes over the broker.
	Gate(listener string, broker int32) *reroute.Gate
}

// Role is the part that this node plays during one term. Both fields are nil while it cannot reach a leader. A single
// kcoord has one constant Role.
type Role struct {
	Node   Node   // set on the leader, and on a single kcoord
	Leader Leader // set on a follower
}

// latestRole returns the role of the latest term. A connection may still have an older role, because a request that waits at the
// broker can outlast its term.
func (s *Server) latestRole() *Role {
	if s.o.Quorum == nil {
		return &s.singleRole
	}
	return s.o.Quorum.Role()
}

// Node is a *coordinator.Node.
type Node interface {
	Coordinator
	Transactions
}

// Leader is a follower's connection to the leader: a *leader.Session. Its methods wait for the response.
type Leader interface {
	proxy.Transactions
	Marker(partition int32, m group.Marker, reply func(group.Response, error))
	Owners(ctx context.Context, questions []ownership.Question) []ownership.Answer
	TopicsChanged(deleted bool)
	TopicsChangedByName(names []string, deleted bool)
	GroupSettingsChanged(groups []string)
	GuardFeatures(ctx context.Context, c features.Call) (refusal string, err error)
	Answer(ctx context.Context, client, principal string, frame []byte) ([]byte, error)
	Relay() relay.Leader
}

// Peer is a node of the quorum, as clients see it.
type Peer struct {
	Node    int32         // its id in the quorum
	Broker  int32         // the broker behind a sidecar; -1 for a gateway, or if the broker is unknown
	Address proxy.Address // the address of its first listener
	// Listeners maps the name of each of the peer's listeners to its address. It is empty if the peer runs a release without
	// named listeners.
	Listeners map[string]proxy.Address
}

// on returns the peer as the clients of a listener see it. It returns false if the peer has no listener of that name.
func (p Peer) on(l *Listener) (Peer, bool) {
	ok := true
	if len(p.Listeners) > 0 {
		p.Address, ok = p.Listeners[l.Name]
	}
	return p, ok
}

// leader returns the leader, if the client can reach it.
func (c *conn) leader() (Peer, bool) {
	leader, ok := c.srv.o.Quorum.Leader()
	if !ok {
		return Peer{}, false
	}
	return leader.on(c.port.listener)
}

// nextFrame waits for the next request, and returns its size. It also sets the role in which the request is handled.
//
// A request that was already queued keeps the role of the request before it, even if the term has changed. Its client may have
// timed out and sent newer offsets to another leader. If a later term accepted the queued request, it would overwrite these
// offsets.
func (c *directConn) nextFrame() (int, error) {
	q := c.srv.o.Quorum
	keepsRole := q == nil || (c.role != q.Role() && c.in.HasArrived())
	n, err := c.in.FrameSize(c.srv.limits.Load().MaxRequestBytes)
	if !keepsRole && c.role != q.Role() {
		c.role, c.predatesTerm = q.Role(), true
		c.workarounds.NoteNewRole()
	}
	return n, err
}

// IsFollower reports whether the current request has reached a quorum node that is not the leader.
func (c *conn) IsFollower() bool { return c.role.Node == nil }

// produceChecker returns the checker for one Produce. In a quorum, the checker is bound to the current term. So the coordinator
// that has allowed the Produce also gets the report of its end, even if the leader changes meanwhile.
func (s *Server) produceChecker() *proxy.ProduceChecker {
	if s.o.Quorum == nil {
		return s.produce
	}
	checker := *s.produce
	switch role := s.o.Quorum.Role(); {
	case role.Node != nil:
		checker.Transactions = role.Node
	case role.Leader != nil:
		checker.Transactions = role.Leader
	default:
		checker.Transactions = follower{}
	}
	return &checker
}

// topicsChanged refreshes the cached topic metadata on this node and on the leader. With stale metadata, the leader could store a
// commit for a recreated topic under the id of the deleted topic.
func (s *Server) topicsChanged(deleted bool) {
	s.o.Upstream.Topics().Changed(deleted)
	if leader := s.latestRole().Leader; leader != nil {
		leader.TopicsChanged(deleted)
	}
}

// follower is the stand-in for the coordinator on a quorum node that is not the leader.
type follower struct {
	leader Leader // may be nil
	conn   *conn
}

func (f follower) listsNothing() bool { return f.leader != nil && f.conn.leavesListToLeader() }

func (follower) Group(_ group.Request, reply func(group.Response, error)) {
	reply(nil, coordinator.ErrNotCoordinator)
}

func (follower) VerifyTopics([]group.Fetch) group.VerifiedTopics { return nil }

// Txn passes a transaction request from a follower to the leader. The leader accepts only two kinds. One kind checks a client's
// request before the follower forwards it to the broker. The other reports how the forwarded request has ended.
func (f follower) Txn(req txn.Request, reply func(txn.Response, error)) {
	if f.leader == nil {
		reply(nil, coordinator.ErrNotCoordinator)
		return
	}
	f.leader.Txn(req, reply)
}

func (follower) CommitInTxn(_ coordinator.TxnCommit, reply func(group.TxnCommitted, error)) {
	reply(group.TxnCommitted{}, coordinator.ErrNotCoordinator)
}

func (f follower) EachGroup(_ group.Request, reply func([]group.Response, error)) {
	reply(nil, f.listError())
}

func (f follower) EachTxn(_ txn.Request, reply func([]txn.Response, error)) {
	reply(nil, f.listError())
}

// listError returns the error with which a follower answers a request to list groups or transactions. If the client also asks the
// leader for that list, the error is nil, and the follower's list is empty. Otherwise the error is retriable.
func (f follower) listError() error {
	if f.listsNothing() {
		return nil
	}
	return coordinator.ErrLoading
}

func (f follower) Marker(partition int32, m group.Marker, reply func(group.Response, error)) {
	if f.leader == nil {
		reply(nil, coordinator.ErrNotCoordinator)
		return
	}
	f.leader.Marker(partition, m, reply)
}

package kafka

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/workarounds"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/peer/nodekey"
	"github.com/kcoord/kcoord/internal/peer/reroute"
)

// fakeQuorum has the role that a test gives it. Its leader is the sidecar of broker 5.
type fakeQuorum struct{ role atomic.Pointer[Role] }

func (q *fakeQuorum) Role() *Role                    { return q.role.Load() }
func (*fakeQuorum) Standbys() []Peer                 { return nil }
func (*fakeQuorum) AwaitLeader(context.Context)      {}
func (*fakeQuorum) NodeID() int32                    { return 1 }
func (*fakeQuorum) HasKey(nodekey.Fingerprint) bool  { return false }
func (*fakeQuorum) AgreesOnAddresses() bool          { return false }
func (*fakeQuorum) Gate(string, int32) *reroute.Gate { return nil }
func (*fakeQuorum) Leader() (Peer, bool) {
	return Peer{Node: 2, Broker: 5, Address: proxy.Address{Host: "leader", Port: 9}}, true
}

// testNode combines a coordinator of groups with one of transactions.
type testNode struct {
	Coordinator
	Transactions
}

// baseLeader is the base of the fake leaders. It owns all names, and ignores the reports of changes. Its other methods panic.
type baseLeader struct{ Leader }

func (baseLeader) TopicsChanged(bool)                 {}
func (baseLeader) TopicsChangedByName([]string, bool) {}
func (baseLeader) GroupSettingsChanged([]string)      {}

func (baseLeader) Owners(ctx context.Context, questions []ownership.Question) []ownership.Answer {
	return baseCoordinator{}.Owners(ctx, questions)
}

// fakeLeader allows all writes.
type fakeLeader struct {
	baseLeader
	requests chan txn.Request
	changes  atomic.Int32
}

func (l *fakeLeader) TopicsChanged(bool) { l.changes.Add(1) }

func (l *fakeLeader) TopicsChangedByName([]string, bool) { l.changes.Add(1) }

func (l *fakeLeader) GroupSettingsChanged(groups []string) { l.changes.Add(int32(len(groups))) }

func (l *fakeLeader) Txn(req txn.Request, reply func(txn.Response, error)) {
	l.requests <- req
	reply(txn.WriteVerdict{Counted: true}, nil)
}

func (q *fakeQuorum) follow() *fakeLeader {
	l := &fakeLeader{requests: make(chan txn.Request, 9)}
	q.role.Store(&Role{Leader: l})
	return l
}

func newQuorumServer(t *testing.T) (*testServer, *fakeQuorum) {
	q := &fakeQuorum{}
	q.role.Store(&Role{})
	return newTestServer(t, replyOK, func(o *Options) { o.Quorum = q }), q
}

// TestWaitingRequestKeepsItsTerm lets a commit wait behind a parked request while the next term begins.
func TestWaitingRequestKeepsItsTerm(t *testing.T) {
	s, q := newQuorumServer(t)
	commit, join := commitOf(topicOf("t", s.topic("t"), 0)), joinOf("g")
	commit.Version, join.Version = 8, 5
	q.role.Store(&Role{Node: testNode{Coordinator: s.coordinator}})
	c := s.client()
	if _, err := c.nc.Write(append(frame(1, join), frame(2, commit)...)); err != nil {
		t.Fatal(err)
	}
	first, next := <-s.coordinator.parked, newRecordingCoordinator(replyOK)
	q.role.Store(&Role{Node: testNode{Coordinator: next}})
	first.reply(nil, coordinator.ErrNotCoordinator)
	recv[*kmsg.JoinGroupResponse](c, 1, join)
	recv[*kmsg.OffsetCommitResponse](c, 2, commit)
	if next.count() != 0 {
		t.Error("the commit reached a later term")
	}
	for next.count() == 0 { // the connection joins the new term once it is idle
		do[*kmsg.OffsetCommitResponse](c, 8, commit)
	}
}

func TestProduceEndsInItsTerm(t *testing.T) {
	s, q := newQuorumServer(t)
	s.topic("t")
	b, c := s.fakeBroker(t), s.client()
	req := produce(new("x"), records(&kmsg.InitProducerIDResponse{ProducerID: 1}, true), to("t", [16]byte{}, 0))
	if code := do[*kmsg.ProduceResponse](c, 11, req).Topics[0].Partitions[0].ErrorCode; code != kerr.NotEnoughReplicas.Code {
		t.Errorf("without a leader: error %d", code)
	}
	first := q.follow()
	do[*kmsg.ProduceResponse](c, 11, req)
	<-first.requests
	<-first.requests
	b.stopAnswering()
	c.send(11, req)
	<-first.requests
	second := q.follow()
	for _, conn := range s.srv.connections() {
		conn.close(errIdle)
	}
	if _, ended := (<-first.requests).(txn.EndWrite); !ended || len(second.requests) != 0 {
		t.Error("the write did not end in the term that counted it")
	}
}

// TestFollowingGatewayListsNothing acts like a tool that adds up the lists of all brokers, with or without ApiVersions.
func TestFollowingGatewayListsNothing(t *testing.T) {
	q := &fakeQuorum{}
	q.role.Store(&Role{Leader: relayingLeader{to: newTestServer(t, replyOK, leading), wasAsked: new(atomic.Bool)}})
	gateway := newClusterWith(t, q, nil, 1)
	for _, c := range []*client{gateway.client(-1), greetedAs(gateway.client(-1), "sarama"), gateway.client(1)} {
		if r := do[*kmsg.ListGroupsResponse](c, 0, &kmsg.ListGroupsRequest{}); r.ErrorCode != 0 || len(r.Groups) != 0 {
			t.Errorf("ListGroups: %+v", r)
		}
		if r := do[*kmsg.ListTransactionsResponse](c, 0, &kmsg.ListTransactionsRequest{}); r.ErrorCode != 0 || len(r.TransactionStates) != 0 {
			t.Errorf("ListTransactions: %+v", r)
		}
	}
}

// hiddenLeader has a leader that lacks the clients' listener, so Metadata omits it.
type hiddenLeader struct{ fakeQuorum }

func (*hiddenLeader) Leader() (Peer, bool) {
	return Peer{Node: 2, Broker: -1, Listeners: map[string]proxy.Address{"OTHER": {Host: "leader", Port: 9}}}, true
}

func TestFollowerListsForHiddenLeader(t *testing.T) {
	q := &hiddenLeader{}
	q.role.Store(&Role{Leader: relayingLeader{to: newTestServer(t, replyOK, leading), wasAsked: new(atomic.Bool)}})
	c := newClusterWith(t, q, nil, 1).client(1)
	if r := do[*kmsg.ListTransactionsResponse](c, 0, &kmsg.ListTransactionsRequest{}); len(r.TransactionStates) == 0 {
		t.Errorf("ListTransactions: %+v", r)
	}
}

func TestSidecarFollows(t *testing.T) {
	s, q := newQuorumServer(t)
	leader, c := q.follow(), s.client()
	if r := do[*kmsg.FindCoordinatorResponse](c, 3, kmsg.NewPtrFindCoordinatorRequest()); r.NodeID != 5 || r.Host != "leader" || r.Port != 9 {
		t.Errorf("FindCoordinator: %+v", r)
	}
	if r := do[*kmsg.HeartbeatResponse](c, 3, heartbeatOf("g")); r.ErrorCode != kerr.NotCoordinator.Code {
		t.Errorf("Heartbeat: %+v", r)
	}
	if r := do[*kmsg.ListGroupsResponse](c, 3, kmsg.NewPtrListGroupsRequest()); r.ErrorCode != 0 || len(r.Groups) != 0 {
		t.Errorf("ListGroups: %+v", r)
	}
	s.topic("t")
	leader.changes.Store(0)
	do[*kmsg.DeleteTopicsResponse](c, 4, &kmsg.DeleteTopicsRequest{TopicNames: []string{"t"}})
	if leader.changes.Load() != 1 {
		t.Error("the leader was not told about DeleteTopics")
	}
}

// TestLateRequestFromEarlierTerm delivers requests over connections that their producer has abandoned before an election.
// The new term has not seen the producer's current connection.
func TestLateRequestFromEarlierTerm(t *testing.T) {
	q := &fakeQuorum{}
	var options *coordinator.Options
	s := newNodeServer(t, func(o *Options, no *coordinator.Options) { o.Quorum, options = q, no })
	q.role.Store(&Role{Node: s.srv.o.Node})
	s.topic("t")
	ender, committer, versionTwo := greeted(s.client()), greeted(s.client()), greeted(s.client())
	unknown := s.client()
	endOfUnknown := openTransaction(unknown, "z")
	p, other := begin(ender, "x"), begin(versionTwo, "y")
	add := &kmsg.AddOffsetsToTxnRequest{TransactionalID: "x", Group: "g", ProducerID: p.ProducerID}
	for _, c := range []*client{committer, greeted(s.client())} {
		do[*kmsg.AddOffsetsToTxnResponse](c, 3, add)
	}

	s.closeNode()
	second, err := coordinator.Open(*options)
	if err != nil {
		t.Fatal(err)
	}
	defer second.Close()
	q.role.Store(&Role{Node: second})
	for _, c := range []*client{ender, committer, versionTwo, unknown} {
		for describe(c, "x").ErrorCode != 0 { // until the connection has joined the new term
			continue
		}
	}

	topics := []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)}}
	end := &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: p.ProducerID, Commit: true}
	ender.send(3, end)
	ender.closed()
	committer.send(3, &kmsg.TxnOffsetCommitRequest{TransactionalID: "x", Group: "g", ProducerID: p.ProducerID, Generation: -1, Topics: topics})
	committer.closed()
	if state := describe(versionTwo, "x").State; state != "Ongoing" {
		t.Errorf("after a late EndTxn, the transaction is %s", state)
	}
	if code := do[*kmsg.EndTxnResponse](unknown, 3, endOfUnknown).ErrorCode; code != 0 {
		t.Errorf("an unknown library: error %d", code)
	}
	if code := do[*kmsg.EndTxnResponse](greeted(s.client()), 3, end).ErrorCode; code != 0 {
		t.Errorf("over a new connection: error %d", code)
	}
	if code := do[*kmsg.EndTxnResponse](versionTwo, 5, &kmsg.EndTxnRequest{TransactionalID: "y", ProducerID: other.ProducerID}).ErrorCode; code != 0 {
		t.Errorf("in transaction version 2: error %d", code)
	}
}

func TestNodeWithoutLeaderSendsClientsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv, gateway := &Server{m: newMetrics(nil, served())}, &Listener{Gateway: &proxy.Gateway{}}
		for name, tc := range map[string]struct {
			listener *Listener
			role     Role
			err      *kerr.Error
			want     bool
		}{
			"a transaction's record": {gateway, Role{}, kerr.NotEnoughReplicas, true},
			"a look-up":              {gateway, Role{}, kerr.CoordinatorNotAvailable, true},
			"another error":          {gateway, Role{}, kerr.TopicAuthorizationFailed, false},
			"a follower":             {gateway, Role{Leader: &fakeLeader{}}, kerr.NotEnoughReplicas, false},
			"a sidecar":              {&Listener{}, Role{}, kerr.NotEnoughReplicas, true},
		} {
			c := &directConn{conn: conn{srv: srv, role: &tc.role, port: &port{listener: tc.listener}}, workarounds: workarounds.NewServer(srv.m.workedAround).NewConn()}
			for i, want := range []bool{false, false, tc.want} {
				c.CountError(kmsg.Produce, tc.err.Code)
				if got := c.checkRefusals() != nil; got != want {
					t.Errorf("%s, request %d: the connection closes: %t", name, i, got)
				}
				time.Sleep(workarounds.MaxLeaderlessTime / 2)
			}
		}
	})
}

func TestIdleProducerIsSentAwayOnlyWithoutLeader(t *testing.T) {
	follower, leader, none := &Role{Leader: &fakeLeader{}}, &Role{Node: testNode{}}, &Role{}
	for name, tc := range map[string]struct {
		atRequest, later *Role
		want             bool
	}{
		"still no leader":                        {none, none, true},
		"the leader was lost during the request": {follower, none, true},
		"this node has stopped leading":          {leader, none, true},
		"another node leads":                     {none, follower, false},
		"this node leads":                        {none, leader, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := &fakeQuorum{}
			q.role.Store(tc.atRequest)
			srv := &Server{o: Options{Quorum: q}, m: newMetrics(nil, served())}
			nc, _ := net.Pipe()
			c := &directConn{workarounds: workarounds.NewServer(srv.m.workedAround).NewConn()}
			c.init(srv, c, nc, &port{}, tc.atRequest)
			c.CountError(kmsg.Produce, kerr.NotEnoughReplicas.Code)
			c.closeIfIdle()
			q.role.Store(tc.later)
			time.Sleep(2 * workarounds.MaxLeaderlessTime)
			if got := !c.awaitsRequest(); got != tc.want {
				t.Errorf("%s: the connection is closed: %t", name, got)
			}
		})
	}
}

// TestFollowerClosesMisdirectedConnection has a client that takes a follower for the leader, as after a stale DNS answer.
func TestFollowerClosesMisdirectedConnection(t *testing.T) {
	redirect := func(c *client, times int) {
		t.Helper()
		for range times {
			r := do[*kmsg.HeartbeatResponse](c, 3, heartbeatOf("g"))
			if r.ErrorCode != kerr.NotCoordinator.Code {
				t.Fatalf("Heartbeat: %+v", r)
			}
		}
	}
	sidecar, q := newQuorumServer(t)
	gateway := newClusterWith(t, q, nil, 1)
	q.follow()
	redirect(sidecar.client(), 2*workarounds.MaxRedirects)
	redirect(gateway.client(1), 2*workarounds.MaxRedirects)

	c := gateway.client(-1)
	redirect(c, workarounds.MaxRedirects-1)
	for range workarounds.MaxRedirects {
		do[*kmsg.FindCoordinatorResponse](c, 3, kmsg.NewPtrFindCoordinatorRequest())
	}
	redirect(c, 1)
	c.closed()
}

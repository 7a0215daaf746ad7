package kafka

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// fakeQuorum has the role that a test gives it. Its leader is the sidecar of broker 5.
type fakeQuorum struct{ role atomic.Pointer[Role] }

func (q *fakeQuorum) Role() *Role               { return q.role.Load() }
func (*fakeQuorum) Standbys() []Peer            { return nil }
func (*fakeQuorum) AwaitLeader(context.Context) {}
func (*fakeQuorum) Leader() (Peer, bool) {
	return Peer{Node: 2, Broker: 5, Address: proxy.Address{Host: "leader", Port: 9}}, true
}

type termNode struct {
	Coordinator
	Transactions
}

// fakeLeader allows all writes.
type fakeLeader struct {
	Leader
	requests chan txn.Request
	changes  atomic.Int32
}

func (l *fakeLeader) TopicsChanged(bool) { l.changes.Add(1) }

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
	q.role.Store(&Role{Node: termNode{Coordinator: s.coordinator}})
	c := s.client()
	if _, err := c.nc.Write(append(frame(1, join), frame(2, commit)...)); err != nil {
		t.Fatal(err)
	}
	first, next := <-s.coordinator.parked, newRecordingCoordinator(replyOK)
	q.role.Store(&Role{Node: termNode{Coordinator: next}})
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

func TestSidecarFollows(t *testing.T) {
	s, q := newQuorumServer(t)
	leader, c := q.follow(), s.client()
	if r := do[*kmsg.FindCoordinatorResponse](c, 3, kmsg.NewPtrFindCoordinatorRequest()); r.NodeID != 5 || r.Host != "leader" || r.Port != 9 {
		t.Errorf("FindCoordinator: %+v", r)
	}
	if r := do[*kmsg.HeartbeatResponse](c, 3, heartbeatOf("g")); r.ErrorCode != codeNotCoordinator {
		t.Errorf("Heartbeat: %+v", r)
	}
	if r := do[*kmsg.ListGroupsResponse](c, 3, kmsg.NewPtrListGroupsRequest()); r.ErrorCode != 0 || len(r.Groups) != 0 {
		t.Errorf("ListGroups: %+v", r)
	}
	if do[*kmsg.DeleteTopicsResponse](c, 4, kmsg.NewPtrDeleteTopicsRequest()); leader.changes.Load() != 1 {
		t.Error("the leader was not told about DeleteTopics")
	}
}

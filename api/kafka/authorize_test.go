package kafka

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

func allowing(names ...string) accesstest.Broker {
	return accesstest.Allowing(func(name string) bool { return slices.Contains(names, name) })
}

// authorizedBy returns a port whose clients get their rights from b.
func authorizedBy(b access.Broker) *port {
	return &port{node: -1, listener: &Listener{Authorize: true, Dial: func(context.Context, int32, *x509.Certificate) (net.Conn, error) {
		here, there := net.Pipe()
		go answerTestRequests(there, b)
		return here, nil
	}}}
}

func answerTestRequests(nc net.Conn, b access.Broker) {
	clustertest.Serve(nc, func(call clustertest.Call) bool {
		if key := kmsg.Key(call.Request.Key()); key == kmsg.ListGroups || key == kmsg.ListTransactions {
			return call.Reply(call.Request.ResponseKind()) // the broker owns no names
		}
		resp, err := b.Ask(call.Request)
		return err == nil && call.Reply(resp)
	})
}

// clientWith returns a client that gets its rights from b.
func (s *testServer) clientWith(b access.Broker) *client {
	here, there := net.Pipe()
	s.t.Cleanup(func() { here.Close() })
	s.srv.start(newDirectConn(s.srv, relayedSocket{there, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}, authorizedBy(b)))
	return &client{t: s.t, nc: here}
}

// namesWith creates topics, and returns them with the group g and the transactional id x.
func (s *testServer) namesWith(topics ...string) accesstest.Names {
	n := accesstest.Names{Groups: []string{"g"}, Txns: []string{"x"}}
	for _, name := range topics {
		n.Topics = append(n.Topics, accesstest.Topic{Name: name, ID: s.topic(name)})
	}
	return n
}

// listingNode lists the names a and b. All other requests panic.
type listingNode struct {
	baseCoordinator
	Transactions
}

func (listingNode) Group(req group.Request, _ func(group.Response, error)) {
	panic(fmt.Sprintf("%T", req))
}

func (listingNode) EachGroup(_ group.Request, reply func([]group.Response, error)) {
	reply([]group.Response{[]kmsg.ListGroupsResponseGroup{{Group: "a"}, {Group: "b"}}}, nil)
}

func (listingNode) EachTxn(_ txn.Request, reply func([]txn.Response, error)) {
	states := []kmsg.ListTransactionsResponseTransactionState{{TransactionalID: "a"}, {TransactionalID: "b"}}
	reply([]txn.Response{&kmsg.ListTransactionsResponse{TransactionStates: states}}, nil)
}

func onlyLists(o *Options) { o.Node = listingNode{} }

var namesAndErrors = regexp.MustCompile(`\b(?:Topic|Group|TransactionalID|ErrorCode):([^ 0]\w*)`)

// brief returns the names and the error codes of a response.
func brief(resp kmsg.Response) string {
	var words []string
	for _, m := range namesAndErrors.FindAllStringSubmatch(fmt.Sprintf("%+v", resp), -1) {
		words = append(words, m[1])
	}
	return strings.Join(words, " ")
}

// TestEveryHandlerAuthorizes sends all versions of all requests that kcoord handles. Without rights, the client gets a
// denial or an empty list. If the broker fails, the client gets nothing.
func TestEveryHandlerAuthorizes(t *testing.T) {
	s := newTestServer(t, replyOK, onlyLists)
	c, tested := s.clientWith(allowing()), map[kmsg.Key]bool{18: true} // ApiVersions needs no rights
	denial := regexp.MustCompile(`\b(29|30|31|53)\b`)
	for _, req := range s.namesWith("t").Requests() {
		a := s.srv.table[kmsg.Key(req.Key())]
		tested[a.Key] = true
		for v := a.Min; v <= a.Max; v++ {
			got, isList := brief(do[kmsg.Response](c, v, req)), a.Key == kmsg.ListGroups || a.Key == kmsg.ListTransactions
			if isList && got != "" || !isList && !denial.MatchString(got) {
				t.Errorf("%s v%d: %q", apiName(a.Key), v, got)
			}
			undecided := s.clientWith(accesstest.Failing(-1))
			undecided.send(v, req)
			undecided.closed()
		}
	}
	for _, a := range s.srv.apis {
		if (a.Handle != nil || a.Route != nil) && !tested[a.Key] && !a.Optional { // the broker authorizes streams and share groups
			t.Errorf("%s is missing in accesstest.Names.Requests", apiName(a.Key))
		}
	}
}

func TestDeniedTopicDoesNotReachCoordinator(t *testing.T) {
	s := newTestServer(t, replyOK, onlyLists)
	c, n := s.clientWith(allowing("g", "x")), s.namesWith("t")
	lastVersions := map[int16]int16{0: 13, 8: 10, 24: 3, 28: 6}
	for _, req := range n.Requests() {
		last, ok := lastVersions[req.Key()]
		for v := int16(0); ok && v <= last; v++ {
			if got := brief(do[kmsg.Response](c, v, req)); strings.TrimPrefix(got, "t ") != "29" {
				t.Errorf("%s v%d: %q", apiName(kmsg.Key(req.Key())), v, got)
			}
		}
	}
	silent := n.Produce()
	silent.Acks = 0
	c.send(12, silent)
	c.closed()
}

// clientOfScript returns a client, and the broker's end of its connection.
func (s *testServer) clientOfScript() (*client, net.Conn) {
	here, there := net.Pipe()
	toBroker, broker := net.Pipe()
	s.t.Cleanup(func() { here.Close(); broker.Close() })
	dial := func(context.Context, int32, *x509.Certificate) (net.Conn, error) { return toBroker, nil }
	s.srv.start(newDirectConn(s.srv, there, &port{node: -1, listener: &Listener{Authorize: true, Dial: dial}}))
	return &client{t: s.t, nc: here}, broker
}

func TestUnansweredTestRequestIsLogged(t *testing.T) {
	s := newTestServer(t, replyOK)
	c, broker := s.clientOfScript()
	c.send(4, heartbeatOf("g"))
	readFrame(broker)
	broker.Close()
	c.closed()
	if log := s.log.await(t, "has closed the connection"); strings.Contains(log, "idle") {
		t.Error(log)
	}
}

// TestStrayResponseGrantsNothing has a broker that answers an earlier request, such as a Produce with acks=0. The client
// has chosen the correlation id of the previous test request for it.
func TestStrayResponseGrantsNothing(t *testing.T) {
	c, broker := newTestServer(t, replyOK).clientOfScript()
	permission := (&kmsg.HeartbeatResponse{Version: 2}).AppendTo(nil)
	id := c.send(4, heartbeatOf("own"))
	previous, _ := readFrame(broker)
	broker.Write(answerTo(previous, permission))
	recv[*kmsg.HeartbeatResponse](c, id, &kmsg.HeartbeatRequest{Version: 4})
	c.send(4, heartbeatOf("foreign"))
	readFrame(broker)
	broker.Write(answerTo(previous, permission))
	c.closed()
}

// relayingLeader passes relayed requests to a server.
type relayingLeader struct {
	baseLeader
	to       *testServer
	wasAsked *atomic.Bool
}

func (l relayingLeader) Answer(ctx context.Context, client, principal string, frame []byte) ([]byte, error) {
	l.wasAsked.Store(true)
	return l.to.srv.Answer(ctx, &Role{Node: testNode{l.to.coordinator, listingNode{}}}, client, principal, frame)
}

type gatewayQuorum struct{ fakeQuorum }

func (*gatewayQuorum) Leader() (Peer, bool) { return Peer{Broker: -1}, true }

func TestFollowerAuthorizesRelayedRequests(t *testing.T) {
	q := &gatewayQuorum{}
	q.role.Store(&Role{})
	s := newTestServer(t, replyOK, func(o *Options) { o.Quorum = q })
	n, leader := s.namesWith("t", "secret"), relayingLeader{to: s, wasAsked: new(atomic.Bool)}
	q.role.Store(&Role{Leader: leader})
	for _, tc := range []struct {
		req           kmsg.Request
		allowed, want string
		isRelayed     bool
	}{
		{n.Commit(), "t", "t 30 secret 30", false},
		{n.Commit(), "g t", "secret 29 t", true},
		{n.Fetch(), "t", "t 30 secret 30", false},
		{n.Fetch(), "g t", "t secret 29", true},
		{&kmsg.ListGroupsRequest{}, "b", "b", true},
		{&kmsg.ListGroupsRequest{}, access.Cluster, "a b", true},
		{&kmsg.ListTransactionsRequest{}, "a " + access.Cluster, "a", true},
	} {
		got := brief(do[kmsg.Response](s.clientWith(allowing(strings.Fields(tc.allowed)...)), 0, tc.req))
		isRelayed := leader.wasAsked.Swap(false)
		if got != tc.want || isRelayed != tc.isRelayed {
			t.Errorf("%s with rights on %q: %q, relayed: %t", apiName(kmsg.Key(tc.req.Key())), tc.allowed, got, isRelayed)
		}
	}
}

// TestWriterWaitsForFilter lets the writer look for a response while its handler is still running.
func TestWriterWaitsForFilter(t *testing.T) {
	k := &slot{ready: true}
	if c := (&conn{calls: []*slot{k}, handling: k}); c.nextReady() != nil {
		t.Error("the writer sends a response that is not filtered yet")
	}
}

// BenchmarkCachedRights measures all that authorization adds to a commit of one topic.
func BenchmarkCachedRights(b *testing.B) {
	s := newTestServer(b, replyOK)
	s.srv.limits.Store(&Limits{AllowFor: time.Hour, MaxIdle: time.Hour})
	c := &directConn{conn: conn{srv: s.srv, port: authorizedBy(nil)}}
	k := &call.Call{Conn: c, Began: time.Now()}
	topics := []kmsg.OffsetCommitRequestTopic{{Topic: "orders"}}
	for _, r := range []access.Right{access.GroupRead, access.TopicRead} {
		c.rights.Denied(allowing("orders"), c.freshness(k.Began), r, []string{"orders"})
	}
	b.ReportAllocs()
	for b.Loop() {
		if !k.Authorize(access.GroupRead, "orders", nil) || call.DeniedOf(k, access.TopicRead, topics, func(t *kmsg.OffsetCommitRequestTopic) string { return t.Topic }) != nil {
			b.Fatal("denied")
		}
	}
}

package kafka

import (
	"context"
	"crypto/x509"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

// The broker sees all clients at kcoordHost.
const kcoordHost, deniedHost, otherHost = "10.0.1.1", "10.0.0.7", "10.0.0.8"

var aliceMayDoAll = []string{
	"allow User:alice * all topic *", "allow User:alice * all group *", "allow User:alice * all transactionalid *", "allow User:alice * all cluster kafka-cluster",
}

// hostServer has a broker with the topics "open" and "secret", which grants all rights but those on the name revoked.
type hostServer struct {
	*testServer

	mu        sync.Mutex
	acls      []string
	revoked   string
	options   func(*Options)           // may be nil
	hidesACLs func(isClient bool) bool // nil: everyone may read them
	forwarded []kmsg.Request           // on the connections of clients
}

func runWithHostACLs(t *testing.T, acls []string, test func(*testing.T, *hostServer)) {
	(&hostServer{acls: acls}).run(t, test)
}

func (s *hostServer) run(t *testing.T, test func(*testing.T, *hostServer)) {
	synctest.Test(t, func(t *testing.T) {
		s.testServer = &testServer{t: t, coordinator: newRecordingCoordinator(replyOK), log: &logLines{came: make(chan struct{}, 1)}}
		s.up = upstream.Open(upstream.Options{WatchHostACLs: true, Dial: func(context.Context) (net.Conn, error) { return s.dial(false), nil }})
		defer s.up.Close()
		<-s.up.Ready()
		o := Options{Node: testNode{s.coordinator, noTransactions{}}, Upstream: s.up, Log: zerolog.New(s.log)}
		if s.options != nil {
			s.options(&o)
		}
		s.srv = New(o)
		defer s.srv.Shutdown(t.Context())
		test(t, s)
	})
}

type socketAt struct {
	net.Conn
	host string
}

func (s socketAt) LocalAddr() net.Addr { return &net.TCPAddr{IP: net.ParseIP(s.host)} }

func (s *hostServer) dial(isClient bool) net.Conn {
	near, far := net.Pipe()
	go clustertest.Serve(far, func(call clustertest.Call) bool {
		s.mu.Lock()
		if isClient {
			s.forwarded = append(s.forwarded, call.Request)
		}
		resp := s.answer(call.Request, isClient)
		s.mu.Unlock()
		resp.SetVersion(call.Request.GetVersion())
		return call.Reply(resp)
	})
	return socketAt{near, kcoordHost}
}

func (s *hostServer) answer(req kmsg.Request, isClient bool) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.ApiVersionsRequest:
		resp := &kmsg.ApiVersionsResponse{}
		for _, a := range served() {
			resp.ApiKeys = append(resp.ApiKeys, apiRange(a.Key, a.Min, a.Max))
		}
		return resp
	case *kmsg.MetadataRequest:
		fake := clustertest.Broker{Nodes: []clustertest.Node{{NodeID: 1, Host: "h", Port: 1}}, Topics: map[string]clustertest.Topic{
			"open": {ID: [16]byte{1}, Partitions: 1}, "secret": {ID: [16]byte{2}, Partitions: 1},
		}}
		if isClient && req.Topics != nil { // kcoord's account does not see this topic
			fake.Topics["private"] = clustertest.Topic{ID: [16]byte{3}, Partitions: 1}
		}
		resp := fake.Metadata(req)
		resp.AuthorizedOperations = 1 << kmsg.ACLOperationDescribe
		for i, t := range resp.Topics {
			if t.TopicID == [16]byte{4} { // nobody sees this one
				resp.Topics[i].ErrorCode = kerr.TopicAuthorizationFailed.Code
			}
		}
		return resp
	case *kmsg.DescribeACLsRequest:
		if s.hidesACLs != nil && s.hidesACLs(isClient) {
			return &kmsg.DescribeACLsResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code}
		}
		return &kmsg.DescribeACLsResponse{Resources: accesstest.ACLs(slices.Concat(aliceMayDoAll, s.acls)...)}
	}
	if resp, err := accesstest.Allowing(func(name string) bool { return name == "" || name != s.revoked }).Ask(req); err == nil {
		return resp
	}
	return req.ResponseKind()
}

func (s *hostServer) clientAt(host string) *client {
	near, far := net.Pipe()
	dial := func(context.Context, int32, *x509.Certificate) (net.Conn, error) { return s.dial(true), nil }
	s.srv.start(newDirectConn(s.srv, relayedSocket{far, &net.TCPAddr{IP: net.ParseIP(host)}}, &port{node: -1, listener: &Listener{Authorize: true, Dial: dial}}))
	return &client{t: s.t, nc: near}
}

// change changes the broker, and waits until kcoord has read the ACLs again.
func (s *hostServer) change(f func()) {
	s.mu.Lock()
	f()
	s.mu.Unlock()
	time.Sleep(6 * time.Second) // fake time
}

// takeForwarded returns the requests that clients have caused since the previous call.
func (s *hostServer) takeForwarded() (all []kmsg.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all, s.forwarded = s.forwarded, nil
	return all
}

func consumerFetch(topic string, id byte, epoch int32) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.SessionEpoch, req.Topics = epoch, []kmsg.FetchRequestTopic{{Topic: topic, TopicID: [16]byte{id}}}
	return req
}

// TestDeniedHostGetsNothing sends all versions of all requests from a host that has no rights.
func TestDeniedHostGetsNothing(t *testing.T) {
	acls := []string{
		"deny User:* 10.0.0.7 all topic *", "deny User:* 10.0.0.7 all group *", "deny User:* 10.0.0.7 all transactionalid *", "deny User:* 10.0.0.7 all cluster kafka-cluster",
	}
	runWithHostACLs(t, acls, func(t *testing.T, s *hostServer) {
		names := accesstest.Names{Groups: []string{"g"}, Txns: []string{"x"}, Topics: []accesstest.Topic{{Name: "secret", ID: [16]byte{2}}}}
		for _, req := range append(names.Requests(), consumerFetch("secret", 2, -1), &kmsg.DescribeACLsRequest{}, &kmsg.AllocateProducerIDsRequest{}) {
			a := s.srv.table[kmsg.Key(req.Key())]
			if a.Key == kmsg.ListGroups || a.Key == kmsg.ListTransactions { // see TestListsLeaveOutHiddenNames
				continue
			}
			for v := a.Min; v <= a.Max; v++ {
				c := s.clientAt(deniedHost)
				if a.Key != kmsg.FindCoordinator {
					c.send(v, req)
					c.closed()
				} else if got := brief(do[kmsg.Response](c, v, req)); got != "30" && got != "53" {
					t.Errorf("FindCoordinator v%d: %q", v, got)
				}
			}
		}
		if s.coordinator.count() > 0 {
			t.Errorf("the coordinator got %+v", s.coordinator.last())
		}
		s.log.await(t, `an ACL denies User:* ALL on group \"*\" from host 10.0.0.7`)
	})
}

func TestProbeIDLiftsNoDenialOfAHost(t *testing.T) {
	runWithHostACLs(t, []string{"deny User:* 10.0.0.7 all group *"}, func(t *testing.T, s *hostServer) {
		asProbe := kmsg.NewRequestFormatter(kmsg.FormatterClientID(upstream.ProbeID))
		for key, wantsDenial := range map[string]bool{"g": true, upstream.ProbeID: false} {
			c, req := s.clientAt(deniedHost), &kmsg.FindCoordinatorRequest{Version: 1, CoordinatorKey: key}
			if _, err := c.nc.Write(asProbe.AppendRequest(nil, req, 1)); err != nil {
				t.Fatal(err)
			}
			code := recv[*kmsg.FindCoordinatorResponse](c, 1, req).ErrorCode
			if isDenied := code == kerr.GroupAuthorizationFailed.Code; isDenied != wantsDenial {
				t.Errorf("key %q: got the error code %d", key, code)
			}
		}
	})
}

func TestHostKeepsItsOtherRights(t *testing.T) {
	runWithHostACLs(t, []string{"deny User:alice 10.0.0.7 all topic secret"}, func(t *testing.T, s *hostServer) {
		do[kmsg.Response](s.clientAt(otherHost), 13, consumerFetch("", 2, 0))
		c := s.clientAt(deniedHost)
		c.isServed()
		do[kmsg.Response](c, 13, consumerFetch("", 1, 0))
		for _, version := range []int16{0, 4, 13} {
			if got := do[*kmsg.MetadataResponse](c, version, &kmsg.MetadataRequest{}).Topics; len(got) != 1 || *got[0].Topic != "open" {
				t.Errorf("all topics in v%d: %+v", version, got)
			}
		}
		for _, asked := range []kmsg.MetadataRequestTopic{{Topic: new("secret")}, {TopicID: [16]byte{2}}} {
			got := do[*kmsg.MetadataResponse](c, 13, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{asked}}).Topics[0]
			if got.ErrorCode != kerr.TopicAuthorizationFailed.Code || got.TopicID != asked.TopicID || (got.Topic == nil) != (asked.Topic == nil) || len(got.Partitions) > 0 {
				t.Errorf("Metadata shows %+v", got)
			}
		}
		c.send(13, consumerFetch("", 2, 0))
		c.closed()
	})
}

func TestDeniedHostCreatesNoTopic(t *testing.T) {
	runWithHostACLs(t, []string{"deny User:alice 10.0.0.7 create topic new", "deny User:alice 10.0.0.7 create cluster kafka-cluster"}, func(t *testing.T, s *hostServer) {
		for name, want := range map[string]bool{"new": false, "other": true} {
			do[kmsg.Response](s.clientAt(deniedHost), 1, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &name}}})
			all := s.takeForwarded()
			if got := all[len(all)-1].(*kmsg.MetadataRequest); got.Version < 4 || got.AllowAutoTopicCreation != want {
				t.Errorf("%s: the broker got %+v", name, got)
			}
		}
	})
}

// TestNewACLEndsFetchSessions adds a denial while two clients read the topic with sessions, whose requests name no topics.
func TestNewACLEndsFetchSessions(t *testing.T) {
	runWithHostACLs(t, nil, func(t *testing.T, s *hostServer) {
		consumer, shareConsumer := s.clientAt(deniedHost), s.clientAt(deniedHost)
		do[kmsg.Response](consumer, 12, consumerFetch("secret", 0, 0))
		do[kmsg.Response](shareConsumer, 1, &kmsg.ShareFetchRequest{})
		if got := s.takeForwarded(); len(got) != 2 || got[0].(*kmsg.FetchRequest).SessionEpoch != 0 {
			t.Errorf("without ACLs for hosts, the broker got %+v", got)
		}
		s.change(func() { s.acls = []string{"deny User:alice 10.0.0.7 read topic secret"} })
		consumer.send(12, &kmsg.FetchRequest{ReplicaID: -1, SessionID: 5, SessionEpoch: 1})
		consumer.closed()
		shareConsumer.send(1, &kmsg.ShareFetchRequest{ShareSessionEpoch: 1})
		shareConsumer.closed()

		c := s.clientAt(deniedHost)
		for epoch := range int32(2) {
			do[kmsg.Response](c, 1, &kmsg.ShareFetchRequest{ShareSessionEpoch: epoch})
		}
		for _, version := range []int16{7, 12, 14, 15, 18} {
			do[kmsg.Response](c, version, consumerFetch("open", 1, 0))
			all := s.takeForwarded()
			if got := all[len(all)-1].(*kmsg.FetchRequest); got.SessionEpoch != -1 || got.SessionID != 0 || len(got.Topics) != 1 {
				t.Errorf("v%d opens a session: %+v", version, got)
			}
		}
	})
}

func TestDenialHoldsForTopicThatKcoordCannotSee(t *testing.T) {
	for denied, refusedIDs := range map[string][]byte{"private": {3, 4}, "secret": {4}} {
		runWithHostACLs(t, []string{"deny User:alice 10.0.0.7 read topic " + denied}, func(t *testing.T, s *hostServer) {
			for _, id := range []byte{3, 4, 5} { // no topic has the id 5
				c := s.clientAt(deniedHost)
				c.send(13, consumerFetch("", id, 0))
				if _, _, err := c.raw(); (err != nil) != slices.Contains(refusedIDs, id) {
					t.Errorf("id %d with a denial for %s: %v", id, denied, err)
				}
			}
		})
	}
}

func TestProducerPausesWhileACLsAreUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &hostServer{testServer: &testServer{t: t}}
		s.up = upstream.Open(upstream.Options{WatchHostACLs: true, Addr: "broker:9092", Dial: func(context.Context) (net.Conn, error) { return nil, net.ErrClosed }})
		defer s.up.Close()
		s.srv = New(Options{Node: testNode{newRecordingCoordinator(replyOK), noTransactions{}}, Upstream: s.up})
		defer s.srv.Shutdown(t.Context())
		c, began := s.clientAt(otherHost), time.Now()
		c.send(7, &kmsg.ProduceRequest{Acks: 1})
		if _, err := c.nc.Read(make([]byte, 1)); err == nil || time.Since(began) < maxProducePause {
			t.Errorf("%v after %v", err, time.Since(began))
		}
	})
}

func TestAccountMayNotReadTheACLs(t *testing.T) {
	for _, c := range []struct {
		host, topic         string
		isAdmin, isAdmitted bool
	}{
		{otherHost, "open", false, false},
		{kcoordHost, "open", false, true},
		{"10.0.0.7", "open", true, true},
		{"10.0.0.7", "secret", true, false},
	} {
		s := &hostServer{acls: []string{"deny User:alice 10.0.0.7 read topic secret"}, hidesACLs: func(isClient bool) bool { return !isClient || !c.isAdmin }}
		s.run(t, func(t *testing.T, s *hostServer) {
			client, req := s.clientAt(c.host), consumerFetch(c.topic, 0, -1)
			client.send(11, req)
			if _, err := client.nc.Read(make([]byte, 1)); (err == nil) != c.isAdmitted {
				t.Errorf("%+v: %v", c, err)
			}
			client.nc.Close()
		})
	}
}

func TestChangeOfACLsDropsCachedRights(t *testing.T) {
	(&hostServer{options: func(o *Options) { o.AllowFor = time.Hour }}).run(t, func(t *testing.T, s *hostServer) {
		c := s.clientAt(otherHost)
		beat := func() int16 { return do[*kmsg.HeartbeatResponse](c, 4, &kmsg.HeartbeatRequest{Group: "g"}).ErrorCode }
		beat()
		s.change(func() { s.forwarded = nil })
		if code, asked := beat(), s.takeForwarded(); code != 0 || asked != nil {
			t.Errorf("without a change: error code %d, and the broker got %+v", code, asked)
		}
		s.change(func() { s.acls, s.revoked = []string{"deny User:alice * read group g"}, "g" })
		if code := beat(); code != kerr.GroupAuthorizationFailed.Code {
			t.Errorf("after the change: error code %d", code)
		}
	})
}

func TestReplicationOutlastsUnknownACLs(t *testing.T) {
	for name, c := range map[string]struct {
		host, revoked         string
		isSidecar, isAdmitted bool
	}{
		"broker":                  {otherHost, "", true, true},
		"broker at a denied host": {deniedHost, "", true, false},
		"client":                  {otherHost, "kafka-cluster", true, false},
		"gateway":                 {otherHost, "", false, false},
	} {
		s := &hostServer{acls: []string{"deny User:alice 10.0.0.7 clusteraction cluster kafka-cluster"}, revoked: c.revoked}
		if c.isSidecar {
			s.options = func(o *Options) { o.Layout = &splitQuorum{} }
		}
		s.run(t, func(t *testing.T, s *hostServer) {
			s.change(func() {})
			s.change(func() { s.hidesACLs = func(bool) bool { return true } })
			time.Sleep(time.Minute) // fake time
			client, req := s.clientAt(c.host), consumerFetch("open", 0, -1)
			req.ReplicaID = 2
			client.send(11, req)
			if _, _, err := client.raw(); (err == nil) != c.isAdmitted {
				t.Errorf("%s: %v", name, err)
			}
		})
	}
}

func TestListsLeaveOutHiddenNames(t *testing.T) {
	s := &hostServer{
		acls:    []string{"deny User:* 10.0.0.7 all group a", "deny User:* 10.0.0.7 all transactionalid a", "deny User:* 10.0.0.7 describe cluster kafka-cluster"},
		options: onlyLists,
	}
	s.run(t, func(t *testing.T, s *hostServer) {
		for host, want := range map[string]int{deniedHost: 1, otherHost: 2} {
			c := s.clientAt(host)
			if got := do[*kmsg.ListGroupsResponse](c, 5, &kmsg.ListGroupsRequest{}).Groups; len(got) != want || got[want-1].Group != "b" {
				t.Errorf("%s sees %+v", host, got)
			}
			if got := do[*kmsg.ListTransactionsResponse](c, 0, &kmsg.ListTransactionsRequest{}).TransactionStates; len(got) != want || got[want-1].TransactionalID != "b" {
				t.Errorf("%s sees %+v", host, got)
			}
		}
	})
}

// TestHiddenTopicLeavesTheAssignment has a coordinator that assigns a hidden topic, as a broker does that resolves an expression.
func TestHiddenTopicLeavesTheAssignment(t *testing.T) {
	assigning := newRecordingCoordinator(func(group.Request) (group.Response, error, bool) {
		topics := []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{{TopicID: [16]byte{1}}, {TopicID: [16]byte{2}}, {TopicID: [16]byte{4}}}
		return &group.ConsumerReply{Assignment: &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: topics}}, nil, true
	})
	s := &hostServer{acls: []string{"deny User:alice 10.0.0.7 all topic secret"}, options: func(o *Options) { o.Node = testNode{assigning, noTransactions{}} }}
	s.run(t, func(t *testing.T, s *hostServer) {
		c, beat := s.clientAt(deniedHost), &kmsg.ConsumerGroupHeartbeatRequest{Group: "g", MemberID: "m", MemberEpoch: 1}
		if got := do[*kmsg.ConsumerGroupHeartbeatResponse](c, 1, beat).Assignment; got == nil || len(got.Topics) != 1 || got.Topics[0].TopicID != [16]byte{1} {
			t.Errorf("assigned %+v", got)
		}
		s.change(func() { s.acls = nil })
		c.send(1, beat)
		c.closed() // the member then sends a full heartbeat, and gets its whole assignment
	})
}

// TestFollowerHidesTopicsOfTheLeader has a leader that knows nothing about the ACLs for hosts.
func TestFollowerHidesTopicsOfTheLeader(t *testing.T) {
	leader, q := newLeadingServer(t), &splitQuorum{}
	open := leader.topic("a-open")
	leader.topic("a-secret")
	q.role.Store(&Role{})
	f := &hostServer{acls: []string{"deny User:alice 10.0.0.7 all topic a-secret"}}
	up := upstream.Open(upstream.Options{WatchHostACLs: true, Dial: func(context.Context) (net.Conn, error) { return f.dial(false), nil }})
	t.Cleanup(up.Close)
	<-up.Ready()
	f.testServer = newTestServer(t, replyOK, q.follows, func(o *Options) { o.Upstream = up })
	q.followServer(t, leader)

	m := joinConsumer(f.clientAt(deniedHost), "own", "a-.*")
	m.beatUntil("assigned", func() bool { return len(m.assigned) > 0 })
	if len(m.assigned) != 1 || m.assigned[open] != 2 {
		t.Errorf("assigned %v", m.assigned)
	}
	joinConsumer(f.clientAt(otherHost), "other", "a-secret")
	var got []string
	for _, g := range do[*kmsg.ConsumerGroupDescribeResponse](m.client, 1, &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"own", "other"}}).Groups {
		got = append(got, fmt.Sprint(g.Group, " ", g.ErrorCode, " ", len(g.Members)))
	}
	if want := []string{"own 0 1", "other 29 0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

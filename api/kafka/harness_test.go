package kafka

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/kcoord/kcoord/api/kafka/embedded"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/internal/calltest"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience limits the wait for something that must happen, even on a busy machine.
const patience = 20 * time.Second

// baseCoordinator is the base of the fake coordinators. It owns all names, like a node without Options.Cluster.
type baseCoordinator struct{ call.Giver }

func (baseCoordinator) Has(entity.Name) bool     { return true }
func (baseCoordinator) Cluster() cluster.Brokers { return nil }
func (baseCoordinator) CheckOwners() error       { return errors.New("this coordinator owns all names") }

func (baseCoordinator) VerifyTopics([]group.Fetch) group.VerifiedTopics { return nil }

func (baseCoordinator) Owners(_ context.Context, questions []ownership.Question) []ownership.Answer {
	return slices.Repeat([]ownership.Answer{{Owner: ownership.Kcoord}}, len(questions))
}

// recordingCoordinator is a coordinator that records its requests. The function decide returns the reply, and false if
// the request is parked.
type recordingCoordinator struct {
	baseCoordinator
	decide func(group.Request) (group.Response, error, bool)

	mu       sync.Mutex
	requests []group.Request
	parked   chan parked
}

type parked struct {
	req   group.Request
	reply func(group.Response, error)
}

func newRecordingCoordinator(decide func(group.Request) (group.Response, error, bool)) *recordingCoordinator {
	return &recordingCoordinator{decide: decide, parked: make(chan parked, 1000)}
}

func (r *recordingCoordinator) Group(req group.Request, reply func(group.Response, error)) {
	r.mu.Lock()
	r.requests = append(r.requests, cloneRequest(req))
	r.mu.Unlock()
	if resp, err, now := r.decide(req); now {
		reply(resp, err)
		return
	}
	r.parked <- parked{req, reply}
}

// cloneRequest copies the parts of a request that the next request overwrites: those in the memory of its call or in
// the connection's read buffer.
func cloneRequest(req group.Request) group.Request {
	switch r := req.(type) {
	case group.Join:
		j := *r.JoinGroupRequest
		j.Protocols = slices.Clone(j.Protocols)
		for i := range j.Protocols {
			j.Protocols[i].Metadata = bytes.Clone(j.Protocols[i].Metadata)
		}
		r.JoinGroupRequest = &j
		return r
	case group.Fetch:
		g := *r.OffsetFetchRequestGroup
		g.Topics = slices.Clone(g.Topics)
		for i := range g.Topics {
			g.Topics[i].Partitions = slices.Clone(g.Topics[i].Partitions)
		}
		r.OffsetFetchRequestGroup, r.Memory = &g, nil
		return r
	}
	return req
}

func (r *recordingCoordinator) EachGroup(req group.Request, reply func([]group.Response, error)) {
	r.Group(req, func(resp group.Response, err error) {
		if err != nil {
			reply(nil, err)
			return
		}
		reply(resp.([]group.Response), nil)
	})
}

// last returns the latest request that the coordinator got.
func (r *recordingCoordinator) last() group.Request {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.requests) == 0 {
		return nil
	}
	return r.requests[len(r.requests)-1]
}

func (r *recordingCoordinator) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.requests)
}

// replyOK replies to all requests without errors. It parks JoinGroup.
func replyOK(req group.Request) (group.Response, error, bool) {
	switch r := req.(type) {
	case group.Join:
		return nil, nil, false
	case group.Sync:
		return kmsg.NewPtrSyncGroupResponse(), nil, true
	case group.Heartbeat:
		return kmsg.NewPtrHeartbeatResponse(), nil, true
	case group.Leave:
		out := kmsg.NewPtrLeaveGroupResponse()
		for _, m := range r.Members {
			out.Members = append(out.Members, kmsg.LeaveGroupResponseMember{MemberID: m.MemberID, InstanceID: m.InstanceID})
		}
		return out, nil, true
	case *group.CommitBy:
		out := kmsg.NewPtrOffsetCommitResponse()
		for _, t := range r.Topics {
			rt := kmsg.OffsetCommitResponseTopic{Topic: t.Topic, TopicID: t.TopicID}
			for _, p := range t.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.OffsetCommitResponseTopicPartition{Partition: p.Partition})
			}
			out.Topics = append(out.Topics, rt)
		}
		return out, nil, true
	case group.Fetch:
		out := kmsg.NewOffsetFetchResponseGroup()
		out.Group = r.Group
		for _, t := range r.Topics {
			rt := kmsg.OffsetFetchResponseGroupTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.OffsetFetchResponseGroupTopicPartition{Partition: p, Offset: 7, LeaderEpoch: 3, Metadata: new("m")})
			}
			out.Topics = append(out.Topics, rt)
		}
		return &out, nil, true
	case group.DeleteOffsets:
		out := kmsg.NewPtrOffsetDeleteResponse()
		for _, t := range r.Topics {
			rt := kmsg.OffsetDeleteResponseTopic{Topic: t.Topic}
			for _, p := range t.Partitions {
				rt.Partitions = append(rt.Partitions, kmsg.OffsetDeleteResponseTopicPartition{Partition: p.Partition})
			}
			out.Topics = append(out.Topics, rt)
		}
		return group.OffsetsDeleted{OffsetDeleteResponse: out}, nil, true
	case group.Describe:
		return &kmsg.DescribeGroupsResponseGroup{Group: r.Group, State: "Empty"}, nil, true
	case group.Delete:
		return group.GroupDeleted{DeleteGroupsResponseGroup: &kmsg.DeleteGroupsResponseGroup{Group: r.Group}}, nil, true
	case group.List:
		return []group.Response{[]kmsg.ListGroupsResponseGroup{{Group: "a"}}, []kmsg.ListGroupsResponseGroup{{Group: "b"}}}, nil, true
	}
	panic(fmt.Sprintf("%T", req))
}

// logLines collects log lines, and signals new ones.
type logLines struct {
	mu   sync.Mutex
	all  bytes.Buffer
	came chan struct{}
}

func (l *logLines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case l.came <- struct{}{}:
	default:
	}
	return l.all.Write(b)
}

// await waits until the log contains s.
func (l *logLines) await(t testing.TB, s string) string {
	t.Helper()
	for limit := time.After(patience); ; {
		l.mu.Lock()
		all := l.all.String()
		l.mu.Unlock()
		if bytes.Contains([]byte(all), []byte(s)) {
			return all
		}
		select {
		case <-l.came:
		case <-limit:
			t.Fatalf("no log line with %q in:\n%s", s, all)
		}
	}
}

// testServer is a server with a recording coordinator and an embedded broker.
type testServer struct {
	t           testing.TB
	coordinator *recordingCoordinator
	srv         *Server
	up          *upstream.Broker
	addr        string
	log         *logLines
	broker      *embedded.Broker
	dialBroker  atomic.Pointer[func() (net.Conn, error)] // if set, kcoord uses it to connect to another broker
	closeNode   func()                                   // set by newNodeServer
}

func newTestServer(t testing.TB, decide func(group.Request) (group.Response, error, bool), change ...func(*Options)) *testServer {
	t.Helper()
	return newListenerServer(t, &Listener{}, decide, change...)
}

func newListenerServer(t testing.TB, listener *Listener, decide func(group.Request) (group.Response, error, bool), change ...func(*Options)) *testServer {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &testServer{t: t, coordinator: newRecordingCoordinator(decide), addr: l.Addr().String(), log: &logLines{came: make(chan struct{}, 1)}}
	log := zerolog.New(s.log)
	if s.broker, err = embedded.Start(embedded.Options{Advertised: s.addr, AutoCreateTopics: true, Partitions: 2, Log: log}); err != nil {
		t.Fatal(err)
	}
	s.up = upstream.Open(upstream.Options{Log: log, Dial: func(ctx context.Context) (net.Conn, error) {
		if f := s.dialBroker.Load(); f != nil {
			return (*f)()
		}
		return s.broker.Dial(ctx)
	}})
	<-s.up.Ready()
	o := Options{Node: testNode{s.coordinator, noTransactions{}}, OffsetsPartitions: 50, Upstream: s.up, Log: log}
	for _, c := range change {
		c(&o)
	}
	s.srv = New(o)
	served := make(chan error, 1)
	go func() { served <- s.srv.Serve(l, listener) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel() // do not wait for requests; some tests have called Shutdown before
		s.srv.Shutdown(ctx)
		if err := <-served; !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
		s.up.Close()
		s.broker.Close()
	})
	return s
}

// client is a connection that sends and reads frames.
type client struct {
	t    testing.TB
	nc   net.Conn
	corr int32
}

func (s *testServer) client() *client {
	s.t.Helper()
	nc, err := net.Dial("tcp", s.addr)
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { nc.Close() })
	return &client{t: s.t, nc: nc}
}

func frame(corr int32, req kmsg.Request) []byte {
	id := "tester"
	buf := make([]byte, 4, 256)
	buf = kbin.AppendInt16(buf, req.Key())
	buf = kbin.AppendInt16(buf, req.GetVersion())
	buf = kbin.AppendInt32(buf, corr)
	buf = kbin.AppendNullableString(buf, &id)
	if req.IsFlexible() {
		buf = append(buf, 0)
	}
	buf = req.AppendTo(buf)
	binary.BigEndian.PutUint32(buf, uint32(len(buf)-4))
	return buf
}

// send sends a request and returns its correlation id.
func (c *client) send(version int16, req kmsg.Request) int32 {
	c.t.Helper()
	req.SetVersion(version)
	c.corr++
	if _, err := c.nc.Write(frame(c.corr, req)); err != nil {
		c.t.Fatal(err)
	}
	return c.corr
}

var readFrame = clustertest.ReadFrame

// raw reads a response, and returns its correlation id and the rest.
func (c *client) raw() (int32, []byte, error) {
	c.nc.SetReadDeadline(time.Now().Add(patience))
	b, err := readFrame(c.nc)
	if err != nil {
		return 0, nil, err
	}
	return int32(binary.BigEndian.Uint32(b)), b[4:], nil
}

// recv reads the response to a request.
func recv[R kmsg.Response](c *client, corr int32, req kmsg.Request) R {
	c.t.Helper()
	got, body, err := c.raw()
	if err != nil {
		c.t.Fatalf("%s v%d: %v", kmsg.NameForKey(req.Key()), req.GetVersion(), err)
	}
	if got != corr {
		c.t.Fatalf("answer to %d, not %d", got, corr)
	}
	resp := req.ResponseKind()
	if resp.IsFlexible() && resp.Key() != kmsg.ApiVersions.Int16() {
		body = body[1:]
	}
	if err := resp.ReadFrom(body); err != nil {
		c.t.Fatal(err)
	}
	return resp.(R)
}

// do sends a request and reads the response.
func do[R kmsg.Response](c *client, version int16, req kmsg.Request) R {
	c.t.Helper()
	return recv[R](c, c.send(version, req), req)
}

// closed waits until the server closes the connection.
func (c *client) closed() {
	c.t.Helper()
	if _, _, err := c.raw(); err == nil {
		c.t.Fatal("an answer, where the connection should have ended")
	} else if ne, ok := errors.AsType[net.Error](err); ok && ne.Timeout() {
		c.t.Fatal("the connection did not end")
	}
}

// topic creates a topic with two partitions and returns its id.
func (s *testServer) topic(name string) [16]byte {
	s.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, 2, 1
	req.Topics = append(req.Topics, t)
	resp := do[*kmsg.CreateTopicsResponse](s.client(), 7, req)
	if resp.Topics[0].ErrorCode != 0 {
		s.t.Fatal(resp.Topics[0].ErrorCode)
	}
	return resp.Topics[0].TopicID
}

var (
	ptr      = kmsg.StringPtr
	commitOf = calltest.CommitOf
	topicOf  = calltest.TopicOf
	fetchOf  = calltest.FetchOf
)

// always(resp, err) returns a function that replies to all requests with resp and err.
func always(resp group.Response, err error) func(group.Request) (group.Response, error, bool) {
	return func(group.Request) (group.Response, error, bool) { return resp, err, true }
}

// noTransactions replies to all requests about transactions with ErrLoading.
type noTransactions struct{}

func (noTransactions) Txn(_ txn.Request, reply func(txn.Response, error)) {
	reply(nil, coordinator.ErrLoading)
}

func (noTransactions) EachTxn(_ txn.Request, reply func([]txn.Response, error)) {
	reply(nil, coordinator.ErrLoading)
}

func (noTransactions) CommitInTxn(_ coordinator.TxnCommit, reply func(group.TxnCommitted, error)) {
	reply(group.TxnCommitted{}, coordinator.ErrLoading)
}

func (noTransactions) Marker(_ int32, _ group.Marker, reply func(group.Response, error)) {
	reply(nil, coordinator.ErrLoading)
}

package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// fakeCluster is a gateway in front of several test brokers.
type fakeCluster struct {
	t     *testing.T
	log   *logLines
	gw    *proxy.Gateway
	up    *upstream.Broker
	srv   *Server
	own   string // kcoord's own address
	nodes map[int32]*fakeNode

	mu    sync.Mutex
	shown []int32                   // brokers in Metadata responses
	body  func(kmsg.Request) []byte // returns the body of a response with the tags of its header; nil: a valid response
	maxes map[int32]map[int16]int16 // the highest versions of some APIs that a node announces, by node id and API
}

type fakeNode struct {
	*clustertest.Socket
	id       int32
	identity upstream.Cluster // what the broker says about itself; guarded by cluster.mu
}

// gatewayAddress returns the address at which clients find a broker.
func gatewayAddress(id int32) proxy.Address {
	return proxy.Address{Host: fmt.Sprintf("gateway-%d.example", id), Port: 9000 + int(id)}
}

func newCluster(t *testing.T, rest *proxy.Address, mapped ...int32) *fakeCluster {
	t.Helper()
	return newClusterWith(t, nil, rest, mapped...)
}

func newClusterWith(t *testing.T, q Quorum, rest *proxy.Address, mapped ...int32) *fakeCluster {
	t.Helper()
	c := &fakeCluster{t: t, log: &logLines{came: make(chan struct{}, 1)}, nodes: map[int32]*fakeNode{}, shown: []int32{1, 2, 3}}
	log := zerolog.New(c.log)
	for _, id := range []int32{1, 2, 3, 4} {
		c.start(id)
	}
	listen, advertise := proxy.Ports{Nodes: map[int32]proxy.Address{}, Rest: rest}, proxy.Ports{Nodes: map[int32]proxy.Address{}}
	for _, id := range mapped {
		listen.Nodes[id], advertise.Nodes[id] = proxy.Address{Host: "127.0.0.1", Port: 0}, gatewayAddress(id)
	}
	var err error
	if c.gw, err = proxy.OpenGateway(listen, advertise, log); err != nil {
		t.Fatal(err)
	}
	c.up = upstream.Open(upstream.Options{Seeds: []string{c.nodes[1].Addr().String(), c.nodes[2].Addr().String()}, Log: log, Refresh: 50 * time.Millisecond, OnBrokers: c.gw.See})
	<-c.up.Ready()
	c.srv = New(Options{Node: testNode{newRecordingCoordinator(replyOK), threeTransactions{}}, Quorum: q, Upstream: c.up, Log: log})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c.own = l.Addr().String()
	served := make(chan error, 1)
	go func() { served <- c.srv.Serve(l, &Listener{Gateway: c.gw}) }()
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		c.srv.Shutdown(ctx)
		if err := <-served; !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
		c.up.Close()
	})
	return c
}

func (c *fakeCluster) start(id int32) {
	n := &fakeNode{id: id, identity: upstream.Cluster{ID: "fake", NodeID: id}}
	n.Socket = clustertest.Listen(c.t, func(nc net.Conn) {
		err := clustertest.Serve(nc, func(call clustertest.Call) bool {
			return call.ReplyBytes(c.answer(n, call.Request, call.ClientID == "kcoord"))
		})
		if err != nil {
			c.t.Error(err)
		}
	})
	c.t.Cleanup(n.Close)
	c.nodes[id] = n
}

func (c *fakeCluster) with(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

func (c *fakeCluster) answer(n *fakeNode, req kmsg.Request, ours bool) []byte {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.body != nil && !ours && req.Key() != kmsg.ApiVersions.Int16() {
		return c.body(req)
	}
	resp := req.ResponseKind()
	switch resp := resp.(type) {
	case *kmsg.DescribeConfigsResponse:
		if req.(*kmsg.DescribeConfigsRequest).Resources[0].ResourceName != fmt.Sprint(n.identity.NodeID) {
			resp.Resources = []kmsg.DescribeConfigsResponseResource{{ErrorCode: kerr.InvalidRequest.Code}}
		}
	case *kmsg.ApiVersionsResponse:
		if req := req.(*kmsg.ApiVersionsRequest); req.ClusterID != nil && n.identity != (upstream.Cluster{ID: *req.ClusterID, NodeID: req.NodeID}) {
			resp.ErrorCode = kerr.RebootstrapRequired.Code
		}
		for _, a := range served() {
			k := kmsg.NewApiVersionsResponseApiKey()
			k.ApiKey, k.MinVersion, k.MaxVersion = a.Key.Int16(), a.Min, a.Max
			if m, ok := c.maxes[n.id][a.Key.Int16()]; ok {
				k.MaxVersion = m
			}
			resp.ApiKeys = append(resp.ApiKeys, k)
		}
	case *kmsg.MetadataResponse:
		resp.ClusterID, resp.ControllerID = ptr(n.identity.ID), 2
		for _, id := range c.shown {
			b := kmsg.NewMetadataResponseBroker()
			at := c.nodes[id].Addr()
			b.NodeID, b.Host, b.Port = id, "127.0.0.1", int32(at.Port)
			resp.Brokers = append(resp.Brokers, b)
		}
	}
	return clustertest.Encode(resp)
}

// client connects to the port of a broker, or for -1 to kcoord's own port.
func (c *fakeCluster) client(node int32) *client {
	c.t.Helper()
	addr := c.own
	if node >= 0 {
		addr = c.gw.Addr(node).String()
	}
	nc, err := net.Dial("tcp", addr)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() { nc.Close() })
	return &client{t: c.t, nc: nc}
}

// await waits until a condition is true.
func (c *fakeCluster) await(what string, so func() bool) {
	c.t.Helper()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for limit := time.After(patience); !so(); {
		select {
		case <-tick.C:
		case <-limit:
			c.t.Fatal("not yet: " + what)
		}
	}
}

func coordinatorOf(c *client) kmsg.FindCoordinatorResponseCoordinator {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.CoordinatorKeys = []string{"g"}
	return do[*kmsg.FindCoordinatorResponse](c, 4, req).Coordinators[0]
}

// TestGatewayCoordinator checks that all ports name the same coordinator for a key. When a broker dies, only its keys
// move, although Metadata still lists it.
func TestGatewayCoordinator(t *testing.T) {
	c := newCluster(t, nil, 1, 2, 3)
	req := kmsg.NewPtrFindCoordinatorRequest()
	for i := range 60 {
		req.CoordinatorKeys = append(req.CoordinatorKeys, fmt.Sprint("key-", i))
	}
	coordinators := func(ports ...int32) (ids []int32) {
		for _, port := range ports {
			var at []int32
			for _, got := range do[*kmsg.FindCoordinatorResponse](c.client(port), 4, req).Coordinators {
				at = append(at, got.NodeID)
				if gatewayAddress(got.NodeID) != (proxy.Address{Host: got.Host, Port: int(got.Port)}) {
					t.Fatalf("port %d: %+v", port, got)
				}
			}
			if ids != nil && !slices.Equal(at, ids) {
				t.Fatalf("port %d names %v, and another one %v", port, at, ids)
			}
			ids = at
		}
		return ids
	}
	before := coordinators(-1, 1, 2, 3)
	if got := slices.Compact(slices.Sorted(slices.Values(before))); len(got) != 3 {
		t.Errorf("the keys are spread over %v", got)
	}
	c.kill(2)
	for i, id := range coordinators(-1, 1, 3) {
		if id == 2 || before[i] != 2 && id != before[i] {
			t.Errorf("key %d has moved from %d to %d", i, before[i], id)
		}
	}
	c.kill(1)
	c.kill(3)
	if got := coordinatorOf(c.client(-1)); net.JoinHostPort(got.Host, fmt.Sprint(got.Port)) != c.own {
		t.Errorf("without brokers: %+v", got)
	}
}

// kill stops a broker, and lets kcoord notice it at once.
func (c *fakeCluster) kill(id int32) {
	c.nodes[id].Close()
	c.recheck(id)
}

// recheck waits for a check of a broker that begins after the call. It does not wait if the broker is already down.
func (c *fakeCluster) recheck(id int32) {
	n := c.up.Node(id)
	_ = n.Down(c.t.Context())
	n.Lost()
	_ = n.Down(c.t.Context())
}

// TestGatewayDeadBroker checks that the port of a dead broker does not look ready, while groups continue.
func TestGatewayDeadBroker(t *testing.T) {
	c := newCluster(t, nil, 1, 2, 3)
	member, silent, producer := c.client(2), c.client(2), c.client(2)
	do[*kmsg.ApiVersionsResponse](member, 4, apiVersionsRequest())
	do[*kmsg.MetadataResponse](producer, 9, kmsg.NewPtrMetadataRequest())
	c.kill(2)
	producer.closed()
	accepts := func() bool {
		nc, err := net.Dial("tcp", c.gw.Addr(2).String())
		return err == nil && nc.Close() == nil
	}
	c.await("the port refuses connections", func() bool { return !accepts() })
	silent.send(4, apiVersionsRequest())
	if _, _, err := silent.raw(); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("ApiVersions on an earlier connection: %v", err)
	}
	do[*kmsg.HeartbeatResponse](member, 4, heartbeatOf("g"))
	bootstrap := c.client(-1)
	do[*kmsg.ApiVersionsResponse](bootstrap, 4, apiVersionsRequest())
	do[*kmsg.MetadataResponse](bootstrap, 9, kmsg.NewPtrMetadataRequest())
	c.with(func() { c.start(2) })
	c.await("the port accepts connections", accepts)
	do[*kmsg.MetadataResponse](c.client(2), 9, kmsg.NewPtrMetadataRequest())
}

// TestGatewayListsOnce checks that only the coordinator of a key lists it, and that kcoord's own port lists all keys.
func TestGatewayListsOnce(t *testing.T) {
	c := newCluster(t, nil, 1, 2) // broker 3 has no port
	expect := func(ports ...int32) {
		t.Helper()
		var groups, transactions []string
		for _, port := range ports {
			for _, g := range do[*kmsg.ListGroupsResponse](c.client(port), 4, kmsg.NewPtrListGroupsRequest()).Groups {
				groups = append(groups, g.Group)
				at := do[*kmsg.FindCoordinatorResponse](c.client(-1), 3, &kmsg.FindCoordinatorRequest{CoordinatorKey: g.Group})
				if port >= 0 && at.NodeID != port {
					t.Errorf("port %d lists %s, whose coordinator is %d", port, g.Group, at.NodeID)
				}
			}
			for _, x := range do[*kmsg.ListTransactionsResponse](c.client(port), 0, kmsg.NewPtrListTransactionsRequest()).TransactionStates {
				transactions = append(transactions, x.TransactionalID)
			}
		}
		if got := fmt.Sprint(slices.Sorted(slices.Values(groups)), slices.Sorted(slices.Values(transactions))); got != "[a b] [x y z]" {
			t.Errorf("the ports %v list %s", ports, got)
		}
	}
	expect(-1)
	expect(1, 2)
	c.kill(1)
	expect(2)
}

// TestQuorumOfGatewaysListsOnce checks that a port lists nothing if the client also asks the leader's own port.
func TestQuorumOfGatewaysListsOnce(t *testing.T) {
	q := &fakeQuorum{}
	q.follow()
	c := newClusterWith(t, q, nil, 1, 2, 3)
	listed := func(port int32, software string) int {
		from := c.client(port)
		do[*kmsg.ApiVersionsResponse](from, 3, upstream.Software{Name: software, Version: "1"}.Request(3))
		resp := do[*kmsg.ListGroupsResponse](from, 4, kmsg.NewPtrListGroupsRequest())
		if resp.ErrorCode != 0 {
			t.Errorf("port %d: error %d", port, resp.ErrorCode)
		}
		return len(resp.Groups)
	}
	if n := listed(1, "sarama") + listed(-1, "apache-kafka-java"); n != 0 {
		t.Errorf("a follower lists %d groups", n)
	}
	q.role.Store(&Role{Node: testNode{Coordinator: newRecordingCoordinator(replyOK)}})
	if broker, own := listed(1, "sarama"), listed(-1, "apache-kafka-java"); broker != 0 || own != 2 {
		t.Errorf("the leader lists %d groups at a broker's port, and %d at its own", broker, own)
	}
}

// threeTransactions lists the transactional ids x, y and z.
type threeTransactions struct{ noTransactions }

func (threeTransactions) EachTxn(_ txn.Request, reply func([]txn.Response, error)) {
	reply([]txn.Response{&kmsg.ListTransactionsResponse{TransactionStates: []kmsg.ListTransactionsResponseTransactionState{
		{TransactionalID: "x"}, {TransactionalID: "y"}, {TransactionalID: "z"},
	}}}, nil)
}

// TestGatewayAddressTaken lets the address of broker 2 lead to another broker. No request may reach that one.
func TestGatewayAddressTaken(t *testing.T) {
	for name, impostor := range map[string]upstream.Cluster{"another cluster": {ID: "other", NodeID: 2}, "another node": {ID: "fake", NodeID: 3}} {
		for _, version := range []int16{4, 5} {
			t.Run(fmt.Sprint(name, ", ApiVersions ", version), func(t *testing.T) {
				c := newCluster(t, nil, 1, 2, 3)
				c.with(func() { c.maxes = map[int32]map[int16]int16{2: {18: version}} })
				c.recheck(2)
				do[*kmsg.ListOffsetsResponse](c.client(2), 4, kmsg.NewPtrListOffsetsRequest())
				c.with(func() { c.nodes[2].identity = impostor })
				stray := c.client(2)
				stray.send(4, kmsg.NewPtrListOffsetsRequest())
				stray.closed()
				c.log.await(t, "the address leads to another broker")

				markers := c.up.Markers()
				defer markers.Close()
				if _, err := markers.Route(t.Context(), []string{"t"}); err != nil {
					t.Fatal(err)
				}
				if _, err := markers.Write(t.Context(), 2, kmsg.NewPtrWriteTxnMarkersRequest()); !errors.Is(err, upstream.ErrOtherBroker) {
					t.Errorf("a marker: %v", err)
				}

				c.nodes[2].HangUp()
				c.recheck(2)
				req := apiVersionsRequest()
				req.ClusterID, req.NodeID = ptr("fake"), 2
				if code := do[*kmsg.ApiVersionsResponse](c.client(2), 5, req).ErrorCode; code != kerr.RebootstrapRequired.Code {
					t.Errorf("ApiVersions: error %d", code)
				}
			})
		}
	}
}

// TestGatewayPorts checks that each port forwards to its own broker, and announces that broker's versions.
func TestGatewayPorts(t *testing.T) {
	c := newCluster(t, nil, 1, 2, 3)
	c.with(func() { c.maxes = map[int32]map[int16]int16{2: {1: 15}} })
	c.recheck(2)
	for id, want := range map[int32]int16{1: 18, 2: 15, 3: 18} {
		if got := announcedVersions(do[*kmsg.ApiVersionsResponse](c.client(id), 4, apiVersionsRequest()))[1][1]; got != want {
			t.Errorf("the port of broker %d announces Fetch up to v%d", id, got)
		}
	}
	req := apiVersionsRequest()
	req.ClusterID, req.NodeID = new("fake"), 2
	for id, want := range map[int32]int16{1: 129, 2: 0, 3: 129, -1: 0} {
		if got := do[*kmsg.ApiVersionsResponse](c.client(id), 5, req).ErrorCode; got != want {
			t.Errorf("a client that means broker 2 gets %d at the port of %d", got, id)
		}
	}
}

// TestGatewayNewBroker adds brokers. If a broker has no port, clients do not see the broker, and the log names it.
func TestGatewayNewBroker(t *testing.T) {
	brokers := func(c *fakeCluster) (ids []int32) {
		resp := do[*kmsg.MetadataResponse](c.client(-1), 12, kmsg.NewPtrMetadataRequest())
		for _, b := range resp.Brokers {
			ids = append(ids, b.NodeID)
		}
		return ids
	}
	t.Run("without a port", func(t *testing.T) {
		c := newCluster(t, nil, 1, 3)
		c.log.await(t, "broker 2 is hidden from clients because it has no port: add 2=HOST:PORT to gateway.listen")
		if got := fmt.Sprint(brokers(c)); got != "[1 3]" {
			t.Error(got)
		}
		for version := int16(1); version <= 13; version++ {
			if id := do[*kmsg.MetadataResponse](c.client(-1), version, kmsg.NewPtrMetadataRequest()).ControllerID; id != 1 {
				t.Errorf("Metadata %d names the controller %d", version, id)
			}
		}
	})
	t.Run("with a rule", func(t *testing.T) {
		base := freeport.Number() - 4
		c := newCluster(t, &proxy.Address{Host: "127.0.0.1", Port: base}, 1, 2, 3)
		c.with(func() { c.shown = append(c.shown, 4) })
		if got := fmt.Sprint(brokers(c)); got != "[1 2 3 4]" {
			t.Error(got)
		}
		c.await("node 4 is known", func() bool { return c.up.Node(4) != nil })
		if got := do[*kmsg.MetadataResponse](c.client(4), 12, kmsg.NewPtrMetadataRequest()).Brokers[3]; got.Host != "127.0.0.1" || got.Port != int32(base+4) {
			t.Errorf("%+v", got)
		}
	})
}

// TestGatewayPortInUse checks that a gateway does not start if a port is in use.
func TestGatewayPortInUse(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	at := proxy.Address{Host: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port}
	_, err = proxy.OpenGateway(proxy.Ports{Nodes: map[int32]proxy.Address{1: {Host: "127.0.0.1"}, 2: at}}, proxy.Ports{}, zerolog.Nop())
	if err == nil || !bytes.Contains([]byte(err.Error()), []byte("gateway.listen, broker 2: ")) {
		t.Error(err)
	}
}

// TestGatewayPortIsFreed adds a broker whose port is in use. The gateway opens the port as soon as it is free.
func TestGatewayPortIsFreed(t *testing.T) {
	l, err := net.Listen("tcp", freeport.Address())
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c := newCluster(t, &proxy.Address{Host: "127.0.0.1", Port: l.Addr().(*net.TCPAddr).Port - 3}, 1, 2)
	c.log.await(t, "broker 3 is hidden from clients until its port can be opened")
	if c.gw.Addr(3) != nil {
		t.Fatal(c.gw.Addr(3))
	}
	l.Close()
	c.await("broker 3 has its port", func() bool { return c.gw.Addr(3) != nil })
	do[*kmsg.MetadataResponse](c.client(3), 12, kmsg.NewPtrMetadataRequest())
}

// TestGatewaySlowReader checks that a client which does not read a long response delays only itself.
func TestGatewaySlowReader(t *testing.T) {
	c := newCluster(t, nil, 1, 2, 3)
	resp := kmsg.NewPtrFetchResponse()
	resp.Version = 16
	rt := kmsg.NewFetchResponseTopic()
	for range 64 {
		p := kmsg.NewFetchResponseTopicPartition()
		p.RecordBatches = make([]byte, 1<<20)
		rt.Partitions = append(rt.Partitions, p)
	}
	resp.Topics = append(resp.Topics, rt)
	body := clustertest.Encode(resp)
	c.with(func() { c.body = func(kmsg.Request) []byte { return body } })
	slow := c.client(1)
	req := kmsg.NewPtrFetchRequest()
	slow.send(16, req)
	for range 100 {
		do[*kmsg.HeartbeatResponse](c.client(1), 4, heartbeatOf("g"))
	}
	other := c.client(1)
	other.send(16, req)
	if _, out, err := other.raw(); err != nil || !bytes.Equal(out, body) {
		t.Fatal("the other client got another response", err)
	}
	if _, out, err := slow.raw(); err != nil || !bytes.Equal(out, body) {
		t.Fatal("the slow client got another response", err)
	}
}

// TestGatewayInvalidResponse checks that an invalid response closes only its own connection.
func TestGatewayInvalidResponse(t *testing.T) {
	c := newCluster(t, nil, 1, 2, 3)
	for seed := range uint64(200) {
		d := rand.New(rand.NewPCG(seed, 3))
		body := make([]byte, d.IntN(2000))
		for i := range body {
			body[i] = byte(d.Uint32() & d.Uint32() & d.Uint32()) // mostly small numbers
		}
		c.with(func() { c.body = func(kmsg.Request) []byte { return body } })
		from := c.client(1)
		switch seed % 4 {
		case 0:
			from.send(16, kmsg.NewPtrFetchRequest())
		case 1:
			req := kmsg.NewPtrProduceRequest()
			req.Acks = 1
			from.send(11, req)
		case 2:
			from.send(12, kmsg.NewPtrMetadataRequest())
		default:
			from.send(1, kmsg.NewPtrDescribeClusterRequest())
		}
		_, _, _ = from.raw() // a response or an error
		do[*kmsg.HeartbeatResponse](c.client(1), 4, heartbeatOf("g"))
	}
}

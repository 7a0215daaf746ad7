package kafka

import (
	"context"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/workarounds"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

// TestWorkarounds runs a scenario for each row, with and without its workaround.
func TestWorkarounds(t *testing.T) {
	scenarios := map[workarounds.Name]func(*testing.T) (s *Server, isHelped bool){
		workarounds.WakeProducer:     silentProducer,
		workarounds.WakeUnused:       unusedConnection,
		workarounds.RefuseLookup:     repeatedLookup,
		workarounds.Reset:            electionBeforeFirstRequest,
		workarounds.ListStandbys:     disagreeingGateways,
		workarounds.CloseMisdirected: misdirectedClient,
		workarounds.CloseLeaderless:  clientWithoutLeader,
		workarounds.NameLogDir:       logDirsForJava,
		workarounds.HideFetchError:   fetchAtFollower,
		workarounds.DelayJoin:        joinWithoutBroker,
	}
	defer func() { workarounds.Off = "" }()
	for _, row := range workarounds.Table {
		if !hasTest(row.Test) {
			t.Errorf("%s: there is no test %s", row.Name, row.Test)
		}
		for state, off := range map[string]string{"on": "", "off": string(row.Name)} {
			t.Run(string(row.Name)+"/"+state, func(t *testing.T) {
				workarounds.Off = off
				s, isHelped := scenarios[row.Name](t)
				uses := countOf(t, s.m.workarounds.WithLabelValues(string(row.Name)))
				if want := off == ""; isHelped != want || (uses > 0) != want {
					t.Errorf("the client is helped: %t, and the count is %v", isHelped, uses)
				}
			})
		}
	}
}

func hasTest(folderAndName string) bool {
	folder, name, _ := strings.Cut(folderAndName, " ")
	files, _ := filepath.Glob(filepath.Join("../..", folder, "*_test.go"))
	return slices.ContainsFunc(files, func(file string) bool {
		source, _ := os.ReadFile(file)
		return strings.Contains(string(source), "func "+name+"(")
	})
}

func countOf(t *testing.T, counter prometheus.Counter) float64 {
	registry := prometheus.NewRegistry()
	registry.MustRegister(counter)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	return families[0].GetMetric()[0].GetCounter().GetValue()
}

// isCutOff sends a request, and reports whether the connection has ended instead of a response.
func (c *client) isCutOff() bool {
	c.nc.Write(frame(0, heartbeatOf("g")))
	_, _, err := c.raw()
	return err != nil
}

// withEachConn lets a test add events of the past to the open connections.
func withEachConn(s *Server, change func(*workarounds.Conn)) {
	awaitIdleReaders()
	for _, c := range s.connections() {
		c.reading.Lock()
		change(&c.workarounds)
		c.reading.Unlock()
	}
}

func silentProducer(t *testing.T) (*Server, bool) {
	s := followerOf(t, newLeadingServer(t))
	silent, java := greetedAs(s.client(), "karafka"), greeted(s.client())
	end, endOfJava := openTransaction(silent, "silent"), openTransaction(java, "java")
	s.srv.wakeClients(time.Now().Add(workarounds.WakeDelay))
	for c, end := range map[*client]*kmsg.EndTxnRequest{s.client(): end, java: endOfJava} {
		if code := do[*kmsg.EndTxnResponse](c, 1, end).ErrorCode; code != 0 {
			t.Errorf("the commit of %s: error %d", end.TransactionalID, code)
		}
	}
	return s.srv, silent.isCutOff()
}

func unusedConnection(t *testing.T) (*Server, bool) {
	s, q := newQuorumServer(t)
	q.follow()
	used, java := greetedAs(s.client(), "karafka"), greeted(s.client())
	do[*kmsg.HeartbeatResponse](used, 3, heartbeatOf("g"))
	unused := greetedAs(s.client(), "karafka")
	q.role.Store(&Role{})
	s.srv.wakeClients(time.Now().Add(workarounds.WakeDelay))
	if used.isCutOff() || java.isCutOff() {
		t.Error("another connection was closed")
	}
	return s.srv, unused.isCutOff()
}

// sendAfterWake sends a record on a connection that the server has woken.
func sendAfterWake(t *testing.T, acks int16) (*testServer, *broker) {
	s, q := newQuorumServer(t)
	q.follow()
	producer := greetedAs(s.client(), "librdkafka")
	b := s.fakeBroker(t)
	q.role.Store(&Role{})
	awaitIdleReaders()
	s.srv.wakeClients(time.Now().Add(workarounds.WakeDelay))
	if _, _, err := producer.raw(); err == nil {
		t.Fatal("the producer is not woken")
	}
	record := produce(nil, records(&kmsg.InitProducerIDResponse{ProducerID: -1}, false), to("t", [16]byte{}, 0))
	record.Acks = acks
	producer.send(7, record)
	return s, b
}

func TestWakeKeepsARecordWithoutAcks(t *testing.T) {
	_, b := sendAfterWake(t, 0)
	for end := time.Now().Add(time.Minute); b.count() == 0; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("the record has not reached the broker")
		}
	}
}

func TestWakeDropsARecordThatTheClientRepeats(t *testing.T) {
	s, b := sendAfterWake(t, 1)
	for slices.ContainsFunc(s.srv.connections(), func(c *directConn) bool { return c.isWoken.Load() }) {
		time.Sleep(time.Millisecond)
	}
	b.hangUp()
	if b.count() > 0 {
		t.Error("the record has reached the broker, although no response can leave")
	}
}

func repeatedLookup(t *testing.T) (*Server, bool) {
	s := newPassServer(t, passOptions{isGateway: true, isFollower: true})
	c, req := greetedAs(s.client(), "karafka"), &kmsg.FindCoordinatorRequest{CoordinatorKey: "broker"}
	found := do[*kmsg.FindCoordinatorResponse](s.client(), 2, req)
	withEachConn(s.srv, func(w *workarounds.Conn) {
		w.ShouldRefuseLookup(time.Now().Add(-time.Minute), workarounds.Lookup{Key: "broker", Node: found.NodeID, Host: found.Host, Port: found.Port, IsOfGroup: true})
	})
	return s.srv, do[*kmsg.FindCoordinatorResponse](c, 2, req).ErrorCode == kerr.CoordinatorNotAvailable.Code
}

func TestStuckProducerGetsAnUnknownNodeID(t *testing.T) {
	s := newPassServer(t, passOptions{isGateway: true, isFollower: true})
	c, req := greetedAs(s.client(), "karafka"), &kmsg.FindCoordinatorRequest{CoordinatorKey: "broker", CoordinatorType: transactionCoordinator}
	found := do[*kmsg.FindCoordinatorResponse](s.client(), 2, req)
	withEachConn(s.srv, func(w *workarounds.Conn) {
		w.ShouldRefuseLookup(time.Now().Add(-time.Minute), workarounds.Lookup{Key: "broker", Node: found.NodeID, Host: found.Host, Port: found.Port})
	})
	if got := do[*kmsg.FindCoordinatorResponse](c, 2, req); got.ErrorCode != 0 || got.NodeID != workarounds.UnlistedID || got.Port != found.Port {
		t.Errorf("the producer gets %+v, and other clients get %+v", got, found)
	}
}

// TestFranzGoLearnsANewAddress moves the coordinator's port away from a dead gateway, with and without the workaround.
func TestFranzGoLearnsANewAddress(t *testing.T) {
	defer func() { workarounds.Off = "" }()
	for _, off := range []workarounds.Name{"", workarounds.RefuseLookup} {
		workarounds.Off = string(off)
		s := newPassServer(t, passOptions{isGateway: true, isFollower: true, isItsOwnLeader: true})
		// The dead addresses time out, because franz-go can give up by chance after refused connections.
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			if !strings.HasPrefix(address, "127.0.0.1:") {
				return nil, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
			}
			return new(net.Dialer).DialContext(ctx, network, address)
		}
		client, err := kgo.NewClient(kgo.SeedBrokers(s.addr), kgo.Dialer(dial), kgo.DisableClientMetrics(), kgo.RequestRetries(50),
			kgo.RetryBackoffFn(func(int) time.Duration { return 0 }))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		id := s.fake.CoordinatorFor("broker")
		alive, _ := s.gateway.Address(id, "127.0.0.1")
		s.gateway.Route(map[int32]proxy.Address{id: {Host: "dead", Port: 9}})
		if _, err := client.Request(t.Context(), kmsg.NewPtrMetadataRequest()); err != nil {
			t.Fatal(err)
		}
		s.gateway.Route(map[int32]proxy.Address{id: alive})
		if _, err := client.Request(t.Context(), heartbeatOf("broker")); (err == nil) != (off == "") {
			t.Errorf("with %q turned off, the error is %v", off, err)
		}
	}
}

// A lookup whose id is missing from the next Metadata can end franz-go's transaction, and it asks any gateway for that Metadata.
func TestBothGatewaysListTheAlias(t *testing.T) {
	options := passOptions{isGateway: true, isFollower: true}
	first, second := newPassServer(t, options), newPassServer(t, options)
	lookUp := func(s *passServer) *kmsg.FindCoordinatorResponse {
		return do[*kmsg.FindCoordinatorResponse](greetedAs(s.client(), "kgo"), 2, &kmsg.FindCoordinatorRequest{CoordinatorKey: "broker"})
	}
	id := lookUp(second).NodeID
	moveTo := func(host string) (alias int32) {
		for _, s := range []*passServer{first, second} {
			s.gateway.Route(map[int32]proxy.Address{id: {Host: host, Port: 9}})
		}
		lookUp(first)
		return lookUp(first).NodeID
	}
	first.gateway.Route(map[int32]proxy.Address{id: {Host: "oldest", Port: 9}})
	earlier, alias := moveTo("old"), moveTo("new")
	if alias == id || alias == earlier {
		t.Errorf("broker %d has the alias %d, and then %d", id, earlier, alias)
	}
	for i, s := range []*passServer{first, second} {
		for software, want := range map[string]bool{"kgo": true, "sarama": false} {
			brokers := do[*kmsg.MetadataResponse](greetedAs(s.client(), software), 9, &kmsg.MetadataRequest{}).Brokers
			isListed := slices.ContainsFunc(brokers, func(b kmsg.MetadataResponseBroker) bool {
				return b.NodeID == alias && b.Host == "leader"
			})
			if isListed != want {
				t.Errorf("gateway %d gives %s the brokers %+v", i, software, brokers)
			}
		}
	}

	name := strconv.Itoa(int(alias))
	described := do[*kmsg.DescribeConfigsResponse](second.client(), 1, &kmsg.DescribeConfigsRequest{
		Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: name}},
	}).Resources[0]
	deleted := do[*kmsg.IncrementalAlterConfigsResponse](second.client(), 1, &kmsg.IncrementalAlterConfigsRequest{
		Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: name}},
	}).Resources[0]
	if described.ErrorCode != 0 || len(described.Configs) == 0 || deleted.ErrorCode != 0 {
		t.Errorf("the alias does not answer like a voter: %+v, %+v", described, deleted)
	}
}

func TestAliasLeadsToItsBroker(t *testing.T) {
	s := newPassServer(t, passOptions{isGateway: true, isFollower: true})
	cluster, _ := s.up.Cluster()
	for broker := range int32(3) {
		c := s.client()
		do[*kmsg.ApiVersionsResponse](c, 5, &kmsg.ApiVersionsRequest{
			ClientSoftwareName: "kgo", ClientSoftwareVersion: "1", ClusterID: &cluster.ID, NodeID: aliasID(s.gateway, broker),
		})
		described := do[*kmsg.DescribeConfigsResponse](c, 1, &kmsg.DescribeConfigsRequest{ // a broker refuses all other ids
			Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(int(broker))}},
		}).Resources[0]
		if described.ErrorCode != 0 {
			t.Errorf("the alias of broker %d leads to another broker: error %d", broker, described.ErrorCode)
		}
	}
}

// A quorum sets its routes again and again.
func TestSameRouteIsNoMove(t *testing.T) {
	s := newPassServer(t, passOptions{isGateway: true})
	for range 2 {
		s.gateway.Route(map[int32]proxy.Address{0: {Host: "same", Port: 9}})
	}
	if at := s.gateway.MovedAt(0); !at.IsZero() {
		t.Errorf("the broker has moved at %v", at)
	}
}

// onConnect is a hook of franz-go. It runs after the response to ApiVersions.
type onConnect func()

func (f onConnect) OnBrokerConnect(kgo.BrokerMetadata, time.Duration, net.Conn, error) { f() }

func electionBeforeFirstRequest(t *testing.T) (*Server, bool) {
	s := newTestServer(t, replyOK, leading)
	f, q := newFollowingServer(t)
	end := q.followServer(t, s)
	elect := sync.OnceFunc(func() {
		end()
		q.followServer(t, s)
	})
	client, err := kgo.NewClient(kgo.SeedBrokers(f.addr), kgo.WithHooks(onConnect(elect)), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	_, err = client.SeedBrokers()[0].RetriableRequest(t.Context(), heartbeatOf("g"))
	return f.srv, err == nil
}

type quorumWithStandby struct{ fakeQuorum }

func (*quorumWithStandby) Standbys() []Peer {
	return []Peer{{Node: 3, Address: proxy.Address{Host: "standby", Port: 9}}}
}

func disagreeingGateways(t *testing.T) (*Server, bool) {
	q := &quorumWithStandby{}
	q.follow()
	gateway := newClusterWith(t, q, nil, 1)
	brokers := do[*kmsg.MetadataResponse](greeted(gateway.client(-1)), 9, &kmsg.MetadataRequest{}).Brokers
	return gateway.srv, slices.ContainsFunc(brokers, func(b kmsg.MetadataResponseBroker) bool { return b.Host == "standby" })
}

func TestRepeatedWakeSparesPortsWithRecords(t *testing.T) {
	q := &fakeQuorum{}
	q.follow()
	gateway := newClusterWith(t, q, nil, 1)
	// The first wake-up lies in the future, so that the period of repeats cannot end during the test.
	w, later := gateway.srv.workarounds, time.Now().Add(10*time.Minute)
	w.NoteCluster(later, workarounds.Cluster{Brokers: []int32{99}})
	producer := w.NewConn()
	producer.NoteGreeting(time.Now(), &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "librdkafka"}, "tester")
	producer.NoteAddOffsets("a")
	producer.NoteOffsetsAdded(time.Now())
	if !producer.ShouldWake(w.NoteCluster(later, gateway.srv.clusterView())) {
		t.Fatal("no first wake-up")
	}
	w.NoteCluster(later.Add(2*workarounds.WakeDelay), gateway.srv.clusterView()) // takes the departure's own round
	own, ofBroker := greetedAs(gateway.client(-1), "librdkafka"), greetedAs(gateway.client(1), "librdkafka")
	awaitIdleReaders()
	gateway.srv.wakeClients(time.Now().Add(workarounds.WakeDelay))
	if !own.isCutOff() {
		t.Error("the connection to the gateway's own port is still open")
	}
	do[*kmsg.MetadataResponse](ofBroker, 9, &kmsg.MetadataRequest{})
}

type agreeingQuorum struct{ *quorumWithStandby }

func (agreeingQuorum) AgreesOnAddresses() bool { return true }

func TestWakeUpsKnowWhatMetadataLists(t *testing.T) {
	q := &quorumWithStandby{}
	q.follow()
	for name, quorum := range map[string]Quorum{"disagreeing": q, "agreeing": agreeingQuorum{q}} {
		gateway := newClusterWith(t, quorum, nil, 1, 2, 3)
		brokers := do[*kmsg.MetadataResponse](greetedAs(gateway.client(-1), "librdkafka"), 9, &kmsg.MetadataRequest{}).Brokers
		view := gateway.srv.clusterView()
		omitted := slices.DeleteFunc(view.Brokers, func(id int32) bool {
			return slices.ContainsFunc(brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == id })
		})
		if !slices.Equal(view.Unlisted, omitted) {
			t.Errorf("%s gateways: unlisted are %v, but Metadata omits %v", name, view.Unlisted, omitted)
		}
	}
	sidecar := newTestServer(t, replyOK, func(o *Options) { o.Quorum = q })
	if unlisted := sidecar.srv.clusterView().Unlisted; len(unlisted) > 0 {
		t.Errorf("a sidecar: unlisted are %v, so each election would count as a departure", unlisted)
	}
}

// misdirectedClient lets the first DNS answer for the leader's name lead franz-go to a follower.
func misdirectedClient(t *testing.T) (*Server, bool) {
	q := &fakeQuorum{}
	q.follow()
	follower, leader := newClusterWith(t, q, nil, 1), newTestServer(t, replyOK)
	var stale sync.Once
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		stale.Do(func() { address = follower.own })
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(leader.addr), kgo.Dialer(dial), kgo.DisableClientMetrics())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for range 3 * workarounds.MaxRedirects {
		if resp, err := heartbeatOf("g").RequestWith(t.Context(), client.SeedBrokers()[0]); err == nil && resp.ErrorCode == 0 {
			return follower.srv, true
		}
	}
	return follower.srv, false
}

func clientWithoutLeader(t *testing.T) (*Server, bool) {
	s, _ := newQuorumServer(t)
	c := greeted(s.client())
	withEachConn(s.srv, func(w *workarounds.Conn) {
		w.NoteError(kerr.NotEnoughReplicas.Code)
		w.ShouldCloseLeaderless(time.Now().Add(-workarounds.MaxLeaderlessTime))
	})
	do[*kmsg.HeartbeatResponse](c, 3, heartbeatOf("g"))
	return s.srv, c.isCutOff()
}

// TestWaitingProducerLeavesNodeWithoutLeader has a producer that has not yet repeated its refused record.
func TestWaitingProducerLeavesNodeWithoutLeader(t *testing.T) {
	t.Parallel()
	s, _ := newQuorumServer(t)
	c := greeted(s.client())
	withEachConn(s.srv, func(w *workarounds.Conn) { w.NoteError(kerr.NotEnoughReplicas.Code) })
	do[*kmsg.HeartbeatResponse](c, 3, heartbeatOf("g"))
	if _, _, err := c.raw(); err == nil || os.IsTimeout(err) {
		t.Errorf("the connection stays open: %v", err)
	}
}

func fetchAtFollower(t *testing.T) (*Server, bool) {
	s, q := newQuorumServer(t)
	q.follow()
	return s.srv, fetchOutcome(greetedAs(s.client(), "librdkafka"), 9) == closedFetch
}

func joinWithoutBroker(t *testing.T) (*Server, bool) {
	s := newTestServer(t, func(group.Request) (group.Response, error, bool) { return nil, coordinator.ErrLoading, true })
	isAnswered := func(software string, req kmsg.Request) bool {
		c := greetedAs(s.client(), software)
		c.send(2, req)
		_, _, err := c.raw()
		return err == nil
	}
	lookup, join := &kmsg.FindCoordinatorRequest{CoordinatorKey: "g"}, &kmsg.JoinGroupRequest{Group: "g"}
	s.dialBroker.Store(new(func() (net.Conn, error) { return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED} }))
	s.broker.Close()
	for s.up.Down() == nil {
		s.up.Topics().Changed(false)
		time.Sleep(time.Millisecond)
	}
	if !isAnswered("apache-kafka-java", lookup) || !isAnswered("apache-kafka-java", join) || !isAnswered("librdkafka", heartbeatOf("g")) {
		t.Error("another client or request has got no response")
	}
	return s.srv, !isAnswered("librdkafka", lookup) && !isAnswered("librdkafka", join)
}

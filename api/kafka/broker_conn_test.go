package kafka

import (
	"cmp"
	"context"
	"io"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/cluster/clustertest"
)

const brokerMaxIdle = 15 * time.Second

// strictBroker closes idle connections, and names its cluster only after the login, if it uses SASL.
type strictBroker struct {
	cluster  atomic.Value // string
	software atomic.Value // string; from the latest ApiVersions request of a client
	isDown   atomic.Bool
	pings    atomic.Int64 // ApiVersions requests of clients
	maxIdle  atomic.Int64 // 0: brokerMaxIdle
	lifetime time.Duration

	clientsMetadata atomic.Int64 // Metadata requests on the connections of clients
	newestMetadata  atomic.Int32 // the highest version that was requested
}

func (b *strictBroker) serve(nc net.Conn, login *saslBroker) {
	var expires time.Time
	var isClient bool
	limitIdleTime := func() { nc.SetReadDeadline(time.Now().Add(cmp.Or(time.Duration(b.maxIdle.Load()), brokerMaxIdle))) }
	limitIdleTime()
	clustertest.Serve(nc, func(call clustertest.Call) bool {
		defer limitIdleTime()
		if b.isDown.Load() {
			return false
		}
		resp, version, keepsOpen := call.Request.ResponseKind(), call.Request.GetVersion(), true
		switch req := call.Request.(type) {
		case *kmsg.SASLHandshakeRequest, *kmsg.SASLAuthenticateRequest:
			resp, keepsOpen = login.answer(req)
			expires = time.Now().Add(b.lifetime)
		case *kmsg.ApiVersionsRequest:
			if b.lifetime > 0 && !expires.IsZero() && time.Now().After(expires) {
				return false
			}
			if req.ClientSoftwareName != upstream.SoftwareName {
				isClient = true
				b.pings.Add(1)
				b.software.Store(req.ClientSoftwareName + " " + req.ClientSoftwareVersion)
			}
			resp.(*kmsg.ApiVersionsResponse).ApiKeys = []kmsg.ApiVersionsResponseApiKey{apiRange(kmsg.ApiVersions, 0, 4), apiRange(kmsg.Metadata, 0, 12)}
		case *kmsg.FetchRequest:
			time.Sleep(time.Duration(req.MaxWaitMillis) * time.Millisecond) // fake time
		case *kmsg.MetadataRequest:
			if isClient {
				b.clientsMetadata.Add(1)
			}
			b.newestMetadata.Store(max(b.newestMetadata.Load(), int32(version)))
			resp = &kmsg.MetadataResponse{ClusterID: ptr(b.cluster.Load().(string)), Brokers: []kmsg.MetadataResponseBroker{{NodeID: 1}}}
			keepsOpen = login.isComplete
		}
		resp.SetVersion(version)
		return call.Reply(resp) && keepsOpen
	})
}

// runWithStrictBroker runs a test with fake time, with and without SASL. The function connect logs in.
func runWithStrictBroker(t *testing.T, lifetime time.Duration, test func(t *testing.T, s *testServer, b *strictBroker, connect func() *client)) {
	for name, sasl := range map[string]bool{"PLAINTEXT": false, "SASL": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &strictBroker{lifetime: lifetime}
				b.cluster.Store("ours")
				var hasStarted atomic.Bool
				s := &testServer{t: t, coordinator: newRecordingCoordinator(replyOK), log: &logLines{came: make(chan struct{}, 1)}}
				s.up = upstream.Open(upstream.Options{Addr: "broker:9092", Dial: func(context.Context) (net.Conn, error) {
					if b.isDown.Load() {
						return nil, net.ErrClosed
					}
					near, far := net.Pipe()
					go b.serve(far, &saslBroker{lifetime: lifetime, isComplete: !sasl || !hasStarted.Load()})
					return near, nil
				}})
				defer s.up.Close()
				<-s.up.Ready()
				hasStarted.Store(true)
				s.srv = New(Options{Node: testNode{s.coordinator, noTransactions{}}, Upstream: s.up, Log: zerolog.New(s.log)})
				defer s.srv.Shutdown(t.Context())
				test(t, s, b, func() *client {
					c := saslServer{s, &port{node: -1, listener: &Listener{SASL: sasl}}}.connect()
					do[*kmsg.ApiVersionsResponse](c, 3, upstream.Software{Name: "library", Version: "1.2"}.Request(3))
					if sasl {
						c.handshake(1, "PLAIN")
						c.authenticate(1, "ok")
					}
					return c
				})
			})
		})
	}
}

func TestHeartbeatsNeedFewPings(t *testing.T) {
	runWithStrictBroker(t, 0, func(t *testing.T, s *testServer, b *strictBroker, connect func() *client) {
		const kafkasDefault = 10 * time.Minute
		b.maxIdle.Store(int64(kafkasDefault))
		s.srv.Limit(Limits{BrokerMaxIdle: kafkasDefault})
		c := connect()
		do[*kmsg.MetadataResponse](c, 4, kmsg.NewPtrMetadataRequest())
		before := b.pings.Load()
		for range 1000 {
			time.Sleep(1500 * time.Millisecond) // fake time
			do[*kmsg.HeartbeatResponse](c, 4, heartbeatOf("g"))
		}
		do[*kmsg.MetadataResponse](c, 4, kmsg.NewPtrMetadataRequest())
		if pings := b.pings.Load() - before; pings > 10 {
			t.Errorf("%d pings", pings)
		}
	})
}

// TestBrokerIsCheckedOnce checks that one Metadata request confirms both the login and the broker's cluster.
func TestBrokerIsCheckedOnce(t *testing.T) {
	runWithStrictBroker(t, 0, func(t *testing.T, _ *testServer, b *strictBroker, connect func() *client) {
		do[*kmsg.ListOffsetsResponse](connect(), 4, kmsg.NewPtrListOffsetsRequest())
		if n := b.clientsMetadata.Load(); n != 1 {
			t.Errorf("%d Metadata requests", n)
		}
	})
}

// A gateway's own port reaches brokers of different releases during an upgrade.
func TestConnectionsShareOnlyEqualVersions(t *testing.T) {
	var p port
	share := func(newestFetch int16) *kmsg.ApiVersionsResponse {
		return p.shareVersions(&kmsg.ApiVersionsResponse{ApiKeys: []kmsg.ApiVersionsResponseApiKey{apiRange(kmsg.Fetch, 4, newestFetch)}})
	}
	first, second, upgraded := share(12), share(12), share(17)
	if first != second {
		t.Error("equal versions are not shared")
	}
	if old, current := first.ApiKeys[0].MaxVersion, upgraded.ApiKeys[0].MaxVersion; old != 12 || current != 17 {
		t.Errorf("the brokers seem to have Fetch %d and %d", old, current)
	}
}

func TestBusyConnectionIsNotIdle(t *testing.T) {
	t.Run("the broker's limit is unknown", func(t *testing.T) { testBusyConnection(t, 0) })
	t.Run("it is known", func(t *testing.T) { testBusyConnection(t, brokerMaxIdle) })
}

func testBusyConnection(t *testing.T, known time.Duration) {
	runWithStrictBroker(t, 0, func(t *testing.T, s *testServer, b *strictBroker, connect func() *client) {
		s.srv.Limit(Limits{BrokerMaxIdle: known})
		c := connect()
		do[*kmsg.MetadataResponse](c, 4, kmsg.NewPtrMetadataRequest())
		for range 5 {
			time.Sleep(brokerMaxIdle * 4 / 5) // fake time
			do[*kmsg.HeartbeatResponse](c, 4, heartbeatOf("g"))
		}
		join := joinOf("g")
		id := c.send(5, join)
		time.Sleep(3 * brokerMaxIdle) // fake time
		(<-s.coordinator.parked).reply(kmsg.NewPtrJoinGroupResponse(), nil)
		recv[*kmsg.JoinGroupResponse](c, id, join)
		do[*kmsg.MetadataResponse](c, 4, kmsg.NewPtrMetadataRequest())
		if got := b.software.Load(); got != "library 1.2" {
			t.Errorf("the broker knows the software as %q", got)
		}
		c.closed() // the broker still closes an idle connection
	})
}

func TestBrokerLearnsLaterSoftware(t *testing.T) {
	runWithStrictBroker(t, 0, func(t *testing.T, _ *testServer, b *strictBroker, connect func() *client) {
		c := connect()
		do[*kmsg.MetadataResponse](c, 4, kmsg.NewPtrMetadataRequest())
		do[*kmsg.ApiVersionsResponse](c, 3, upstream.Software{Name: "other", Version: "3"}.Request(3))
		if got := b.software.Load(); got != "other 3" {
			t.Errorf("the broker knows the software as %q", got)
		}
	})
}

// TestSidecarOfAnotherCluster replaces the broker between two refreshes.
func TestSidecarOfAnotherCluster(t *testing.T) {
	runWithStrictBroker(t, 0, func(t *testing.T, s *testServer, b *strictBroker, connect func() *client) {
		b.cluster.Store("theirs")
		c := connect()
		c.send(4, kmsg.NewPtrListOffsetsRequest())
		c.closed()
		s.log.await(t, "the address leads to another broker, of cluster")
	})
}

// TestSidecarOfDeadBroker checks that a single sidecar keeps a producer from retrying, and that a follower looks dead.
func TestSidecarOfDeadBroker(t *testing.T) {
	runWithStrictBroker(t, 0, func(t *testing.T, s *testServer, b *strictBroker, _ func() *client) {
		sidecar := saslServer{s, &port{node: -1, listener: &Listener{}}}
		b.isDown.Store(true)
		producer := sidecar.connect()
		producer.send(9, &kmsg.ProduceRequest{Acks: 1})
		time.Sleep(maxProducePause / 2) // fake time
		if len(s.srv.connections()) != 1 {
			t.Error("the producer can retry at once")
		}
		producer.closed()

		q := &fakeQuorum{}
		q.follow()
		s.srv = New(Options{Node: testNode{s.coordinator, noTransactions{}}, Upstream: s.up, Log: zerolog.New(s.log), Quorum: q})
		defer s.srv.Shutdown(t.Context())
		c := sidecar.connect()
		c.send(4, apiVersionsRequest())
		c.closed()
	})
}

// TestNoKeepAliveAfterExpiry checks that a client can re-authenticate after a request that was parked beyond its session.
func TestNoKeepAliveAfterExpiry(t *testing.T) {
	runWithStrictBroker(t, 5*time.Second, func(t *testing.T, s *testServer, _ *strictBroker, connect func() *client) {
		c, join := connect(), joinOf("g")
		id := c.send(5, join)
		time.Sleep(10 * time.Second) // fake time
		(<-s.coordinator.parked).reply(kmsg.NewPtrJoinGroupResponse(), nil)
		recv[*kmsg.JoinGroupResponse](c, id, join)
		if code := c.handshake(1, "PLAIN"); code != 0 {
			t.Errorf("SaslHandshake: error %d", code)
		}
	})
}

// TestSlowBrokerIsNotDead checks that a gateway's port stays open while the broker accepts connections.
func TestSlowBrokerIsNotDead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &strictBroker{}
		b.cluster.Store("ours")
		up := upstream.Open(upstream.Options{Seeds: []string{"seed:9092"}, DialTo: func(_ context.Context, addr string) (net.Conn, error) {
			if b.isDown.Load() {
				return nil, &net.OpError{Op: "dial", Err: os.ErrDeadlineExceeded}
			}
			near, far := net.Pipe()
			if addr == "seed:9092" {
				go b.serve(far, &saslBroker{isComplete: true})
			} else {
				go io.Copy(io.Discard, far)
			}
			return near, nil
		}})
		defer up.Close()
		<-up.Ready()
		if down := up.Node(1).Down(t.Context()); down == nil || isDead(down) {
			t.Errorf("a slow broker: %v", down)
		}
		b.isDown.Store(true)
		time.Sleep(5 * time.Second) // fake time
		if down := up.Node(1).Down(t.Context()); !isDead(down) {
			t.Errorf("an unreachable broker: %v", down)
		}
	})
}

// TestNoKeepAliveBehindFetch checks that no request waits behind a Fetch until the session has expired.
func TestNoKeepAliveBehindFetch(t *testing.T) {
	runWithStrictBroker(t, 5*time.Second, func(t *testing.T, _ *testServer, _ *strictBroker, connect func() *client) {
		c := connect()
		do[*kmsg.HeartbeatResponse](c, 4, heartbeatOf("g"))
		do[*kmsg.FetchResponse](c, 4, &kmsg.FetchRequest{MaxWaitMillis: 6000})
		if code := c.handshake(1, "PLAIN"); code != 0 {
			t.Errorf("SaslHandshake: error %d", code)
		}
	})
}

// TestOldFetchAtBrokerWithoutTopicIDs checks that such a broker gets no requests for the cache of batches.
func TestOldFetchAtBrokerWithoutTopicIDs(t *testing.T) {
	runWithStrictBroker(t, 0, func(t *testing.T, _ *testServer, b *strictBroker, connect func() *client) {
		b.newestMetadata.Store(0)
		do[*kmsg.FetchResponse](connect(), 0, &kmsg.FetchRequest{ReplicaID: -1, Topics: []kmsg.FetchRequestTopic{{Topic: "t", Partitions: []kmsg.FetchRequestTopicPartition{{}}}}})
		if got := b.newestMetadata.Load(); got > 4 {
			t.Errorf("the broker got Metadata %d", got)
		}
	})
}

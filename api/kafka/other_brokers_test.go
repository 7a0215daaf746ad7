package kafka

import (
	"bytes"
	"context"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
)

const (
	fetcherID  = "broker-2-fetcher-0"
	verifierID = "AddPartitionsManager-client-2"
)

// sendAs is like send, with another client id. It returns the frame without its length.
func (c *client) sendAs(id string, version int16, req kmsg.Request) []byte {
	c.t.Helper()
	req.SetVersion(version)
	c.corr++
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(id)).AppendRequest(nil, req, c.corr)
	if _, err := c.nc.Write(frame); err != nil {
		c.t.Fatal(err)
	}
	return frame[4:]
}

// askAs sends a request that kcoord answers itself, and reports whether it does.
func (c *client) askAs(id string) bool {
	c.t.Helper()
	c.sendAs(id, 3, heartbeatOf("g"))
	_, _, err := c.raw()
	return err == nil
}

func asSidecar(o *Options) { o.Layout = &splitQuorum{} }

func TestPeerOf(t *testing.T) {
	for id, want := range map[string]peer{
		fetcherID: peerReplica, verifierID: peerBroker, "2": peerBroker, "broker-2-txn-marker-sender": peerBroker, "Persister-client-2": peerBroker,
		"": peerClient, "producer-2": peerClient, "Orders-client-2": peerClient, "my-broker-2-fetcher-0": peerClient,
	} {
		if got := peerOf([]byte(id)); got != want {
			t.Errorf("%q: got %d, want %d", id, got, want)
		}
	}
}

// TestShutdownServesBrokersLast has a Produce that needs a verification, which in turn needs the followers.
func TestShutdownServesBrokersLast(t *testing.T) {
	s := newTestServer(t, replyOK)
	idle, producer, verifier, idleBroker, follower := s.client(), s.client(), s.client(), s.client(), s.client()
	for c, id := range map[*client]string{idle: "", verifier: verifierID, idleBroker: "2", follower: fetcherID} {
		c.sendAs("", 0, &kmsg.ApiVersionsRequest{}) // as in a broker's SASL login
		c.raw()
		c.askAs(id)
	}
	b := s.forwardTo()
	producer.nc.Write(idempotentProduce())
	produce, ofProducer := <-b.came, <-b.nc
	done := s.shutdown(context.Background())
	idle.closed()
	if !follower.askAs(fetcherID) || !verifier.askAs(verifierID) {
		t.Fatal("a broker is cut off while a Produce is pending")
	}

	verifier.sendAs(verifierID, 9, &kmsg.MetadataRequest{})
	asked, ofVerifier := <-b.came, <-b.nc
	ofProducer.Write(answerTo(produce, []byte("written")))
	if _, body, err := producer.raw(); string(body) != "written" {
		t.Fatalf("%q, %v", body, err)
	}
	idleBroker.closed()
	if !follower.askAs(fetcherID) {
		t.Fatal("a follower is cut off while another broker's request is pending")
	}
	ofVerifier.Write(answerTo(asked, nil))
	follower.closed()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

// onReplication connects a client with some rights to the listener for replication.
func (s *testServer) onReplication(b accesstest.Broker) *client {
	here, there := net.Pipe()
	s.t.Cleanup(func() { here.Close() })
	p := authorizedBy(b)
	p.listener.IsForReplication = func() bool { return true }
	s.srv.start(newDirectConn(s.srv, relayedSocket{there, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}, p))
	return &client{t: s.t, nc: here}
}

func TestClientsCannotUseUpTheBrokersConnections(t *testing.T) {
	ofBroker := accesstest.Allowing(func(string) bool { return true })
	for name, limit := range map[string]func(*Options){
		"max.connections": func(o *Options) { o.MaxConnections = 1 },
		"no socket":       func(o *Options) { o.MaxSockets = 2 },
		"one socket":      func(o *Options) { o.MaxSockets = 3 },
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t, replyOK, asSidecar, limit, func(o *Options) { o.SpareConnections = 2 })
			if !s.onReplication(allowing("g")).askAs("first") {
				t.Fatal("the first client is refused")
			}
			first := s.onReplication(ofBroker)
			for range 2 {
				if !first.askAs(fetcherID) {
					t.Fatal("a broker is refused")
				}
			}
			if name == "one socket" { // another connection would get that socket
				return
			}
			if s.onReplication(ofBroker).askAs("admin") || s.onReplication(allowing("g")).askAs(fetcherID) {
				t.Error("a client has got a broker's place")
			}
			s.client().closed() // on another listener
			silent, second := s.onReplication(ofBroker), s.onReplication(ofBroker)
			silent.closed()
			if !second.askAs(verifierID) {
				t.Error("a silent client has kept a broker out")
			}
			s.onReplication(ofBroker).closed()
			if !first.askAs(fetcherID) {
				t.Error("a broker has lost its place")
			}
		})
	}
}

// Kafka refuses such a connection too.
func TestBrokersGetNoSparePlaceBeyondTheLimitOfAnAddress(t *testing.T) {
	ofBroker := accesstest.Allowing(func(string) bool { return true })
	s := newTestServer(t, replyOK, asSidecar, func(o *Options) { o.MaxConnections, o.MaxConnectionsPerIP, o.SpareConnections = 1, 2, 5 })
	if !s.onReplication(ofBroker).askAs("first") || !s.onReplication(ofBroker).askAs(fetcherID) {
		t.Fatal("a connection within the limit is refused")
	}
	s.onReplication(ofBroker).closed()
}

func TestBrokerLogsInWithoutClientID(t *testing.T) {
	s := newListenerServer(t, &Listener{SASL: true, IsForReplication: func() bool { return true }}, replyOK, asSidecar,
		func(o *Options) { o.MaxConnections, o.SpareConnections = -1, 2 })
	for id, isAnswered := range map[string]bool{"": true, "producer-1": false} {
		c := s.client()
		c.sendAs(id, 0, &kmsg.ApiVersionsRequest{})
		if _, _, err := c.raw(); (err == nil) != isAnswered {
			t.Errorf("%q: %v", id, err)
		}
	}
}

func TestClientsCannotUseUpTheBrokersMemory(t *testing.T) {
	s := newTestServer(t, parkAll, asSidecar)
	large := &kmsg.SyncGroupRequest{Group: "g", GroupAssignment: make([]kmsg.SyncGroupRequestGroupAssignment, 2*freeElements)}
	for _, isBroker := range []bool{true, false} {
		c := s.onReplication(accesstest.Allowing(func(name string) bool { return name == "g" || isBroker }))
		c.sendAs(verifierID, 3, large)
		<-s.coordinator.parked
		isFree := s.srv.memory.elements.TryAcquire(totalElements)
		if isFree {
			s.srv.memory.elements.Release(totalElements)
		}
		if isFree != isBroker {
			t.Errorf("the sender has CLUSTER_ACTION: %t; the clients' memory is free: %t", isBroker, isFree)
		}
	}
}

func TestClientsCannotUseUpTheBrokersReceiveBuffers(t *testing.T) {
	for _, isBroker := range []bool{true, false} {
		s := newTestServer(t, replyOK, asSidecar)
		c := s.onReplication(accesstest.Allowing(func(string) bool { return isBroker }))
		c.sendAs(fetcherID, 12, &kmsg.FetchRequest{ReplicaID: 2})
		if _, _, err := c.raw(); err != nil {
			t.Fatal(err)
		}
		if got := s.srv.connections()[0].receiveBuffers() == s.srv.brokersBuffers; got != isBroker {
			t.Errorf("the sender has CLUSTER_ACTION: %t; it uses the brokers' budget: %t", isBroker, got)
		}
	}
}

func TestReplicationNeedsNoLeader(t *testing.T) {
	s, _ := newFollowingServer(t)
	c, b := s.client(), s.forwardTo()
	for _, r := range []struct {
		id      string
		version int16
		kmsg.Request
	}{
		{fetcherID, 12, &kmsg.FetchRequest{ReplicaID: 2}},
		{fetcherID, 4, &kmsg.OffsetForLeaderEpochRequest{ReplicaID: 2}},
		{fetcherID, 7, &kmsg.ListOffsetsRequest{ReplicaID: 2}},
		{"broker-2-txn-marker-sender", 1, &kmsg.WriteTxnMarkersRequest{}},
	} {
		sent := c.sendAs(r.id, r.version, r.Request)
		if came := <-b.came; !bytes.Equal(came, sent) {
			t.Fatalf("%T has changed", r.Request)
		}
		b.write(t, answerTo(sent, []byte("answer")))
		if _, body, err := c.raw(); string(body) != "answer" {
			t.Fatalf("%T: %q, %v", r.Request, body, err)
		}
	}
}

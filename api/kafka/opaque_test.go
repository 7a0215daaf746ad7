package kafka

import (
	"bytes"
	"context"
	"crypto/x509"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// An echoBroker announces all APIs up to futureKey, in all versions up to futureVersion.
const futureKey, futureVersion = 200, 50

// echoBroker returns each request of the test as its own response. It answers those of kcoord like a broker.
type echoBroker struct{ rights accesstest.Broker }

func (b echoBroker) serve(nc net.Conn) {
	defer nc.Close()
	for f, err := readFrame(nc); err == nil; f, err = readFrame(nc) {
		var h wire.Header
		body := f[h.Parse(f):]
		switch {
		case h.Key == kmsg.ApiVersions.Int16():
			resp := &kmsg.ApiVersionsResponse{Version: h.Version}
			for key := range kmsg.Key(futureKey + 1) {
				resp.ApiKeys = append(resp.ApiKeys, apiRange(key, 0, futureVersion))
			}
			nc.Write(wire.AppendResponse(nil, h.CorrelationID, resp))
		case h.Key == kmsg.Fetch.Int16() && b.rights != nil:
			req := &kmsg.FetchRequest{Version: h.Version}
			req.ReadFrom(body)
			resp, _ := b.rights.Ask(req)
			nc.Write(wire.AppendResponse(nil, h.CorrelationID, resp))
		default:
			nc.Write(answerTo(f, f))
		}
	}
}

// client connects to a listener in front of the broker.
func (b echoBroker) client(t *testing.T, s *passServer, l Listener) *client {
	l.Dial = func(context.Context, int32, *x509.Certificate) (net.Conn, error) {
		here, there := net.Pipe()
		go b.serve(there)
		return here, nil
	}
	here, there := net.Pipe()
	t.Cleanup(func() { here.Close() })
	s.srv.start(newDirectConn(s.srv, relayedSocket{there, &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}}, &port{node: -1, listener: &l}))
	return &client{t: t, nc: here}
}

// expectEcho checks that a request reaches the broker unchanged, or else that its connection is closed.
func (c *client) expectEcho(request []byte, isForwarded bool) {
	c.t.Helper()
	go c.nc.Write(request)
	if !isForwarded {
		c.closed()
	} else if _, body, err := c.raw(); err != nil || !bytes.Equal(body, request[4:]) {
		c.t.Errorf("the broker got %d of %d bytes: %v", len(body), len(request)-4, err)
	}
}

func envelopeOf(inner []byte) *kmsg.EnvelopeRequest {
	return &kmsg.EnvelopeRequest{RequestData: inner[4:]}
}

func TestOpaqueRequests(t *testing.T) {
	s := newPassServer(t, passOptions{})
	newer := func(key kmsg.Key) []byte { return headed(key.Int16(), futureVersion, 1, 2, 3) }
	markers := func(clientID string, version int16) []byte {
		return kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID)).AppendRequest(nil, &kmsg.WriteTxnMarkersRequest{Version: version}, 1)
	}
	forwarded := map[string][]byte{
		"unknown API":             headed(futureKey, 0),
		"Envelope":                frame(1, envelopeOf(headed(kmsg.CreateTopics.Int16(), 7, make([]byte, wire.MaxArrayLen)...))),
		"old markers of a broker": markers("broker-1-txn-marker-sender", 0),
		"new markers of a broker": markers("broker-1-txn-marker-sender", futureVersion),
	}
	for _, key := range []kmsg.Key{kmsg.LeaderAndISR, kmsg.StopReplica, kmsg.UpdateMetadata, kmsg.ControlledShutdown, kmsg.AlterPartition, kmsg.AllocateProducerIDs} {
		forwarded[key.Name()] = headed(key.Int16(), s.srv.table[key].Max, 1, 2, 3)
	}
	for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.ListOffsets, kmsg.OffsetForLeaderEpoch, kmsg.WriteShareGroupState} {
		forwarded[key.Name()] = newer(key)
	}
	for name, request := range forwarded {
		t.Run(name, func(t *testing.T) {
			echoBroker{}.client(t, s, Listener{}).expectEcho(request, true)
			echoBroker{}.client(t, s, Listener{Gateway: &proxy.Gateway{}}).expectEcho(request, false)
			echoBroker{}.client(t, s, Listener{SASL: true}).expectEcho(request, false)
		})
	}

	refused := map[string][]byte{
		"an API that the broker lacks":    headed(futureKey+1, 0),
		"a version that the broker lacks": headed(kmsg.Fetch.Int16(), futureVersion+1),
		"old markers of a client":         markers("tool", 0),
		"empty Envelope":                  frame(1, &kmsg.EnvelopeRequest{}),
		"newer Envelope":                  newer(kmsg.Envelope),
		"newer DeleteTopics":              newer(kmsg.DeleteTopics),
	}
	for _, a := range served() {
		if (a.Handle != nil || a.Route != nil) && a.Key != kmsg.ApiVersions {
			refused["newer "+a.Key.Name()] = newer(a.Key)
		}
	}
	for name, request := range refused {
		t.Run(name, func(t *testing.T) { echoBroker{}.client(t, s, Listener{}).expectEcho(request, false) })
	}
}

func TestUnknownAPIsNeedClusterAction(t *testing.T) {
	s := newPassServer(t, passOptions{})
	echoBroker{allowing(access.Cluster)}.client(t, s, Listener{Authorize: true}).expectEcho(headed(futureKey, 0), true)
	echoBroker{allowing()}.client(t, s, Listener{Authorize: true}).expectEcho(headed(futureKey, 0), false)
}

func TestEnvelopeHidesNothing(t *testing.T) {
	c := echoBroker{}.client(t, newPassServer(t, passOptions{}), Listener{})
	for _, key := range []kmsg.Key{kmsg.UpdateFeatures, kmsg.Produce, kmsg.OffsetCommit, kmsg.Envelope, futureKey} {
		if code := do[*kmsg.EnvelopeResponse](c, 0, envelopeOf(headed(key.Int16(), 0))).ErrorCode; code != kerr.InvalidRequest.Code {
			t.Errorf("%s has the error code %d", key.Name(), code)
		}
	}
}

func TestOnlySidecarsAnnounceOpaqueRequests(t *testing.T) {
	broker := new(kmsg.ApiVersionsResponse)
	for _, key := range []kmsg.Key{kmsg.Produce, kmsg.Fetch, kmsg.AlterPartition, futureKey} {
		broker.ApiKeys = append(broker.ApiKeys, apiRange(key, 0, futureVersion))
	}
	for gateway, want := range map[*proxy.Gateway]map[kmsg.Key]int16{
		nil: {kmsg.Produce: 13, kmsg.Fetch: futureVersion, kmsg.AlterPartition: 3, futureKey: 0},
		{}:  {kmsg.Produce: 13, kmsg.Fetch: 18, kmsg.AlterPartition: 0, futureKey: 0},
	} {
		c := &directConn{conn: conn{srv: &Server{apis: served()}, port: &port{listener: &Listener{Gateway: gateway}}}}
		got := announcedVersions(&newAnnouncement(c.announcedAPIs(broker), broker).resp)
		for key, last := range want {
			if got[key.Int16()][1] != last {
				t.Errorf("gateway %t: API %d is announced as %v, want up to %d", gateway != nil, key, got[key.Int16()], last)
			}
		}
	}
}

func TestZooKeeperKeepsItsController(t *testing.T) {
	q := &splitQuorum{}
	q.role.Store(&Role{})
	s := newPassServer(t, passOptions{change: q.follows})
	own, _ := s.up.Cluster()
	s.fake.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		r := req.(*kmsg.MetadataRequest)
		brokers := []kmsg.MetadataResponseBroker{{NodeID: own.NodeID}, {NodeID: 7}}
		return &kmsg.MetadataResponse{Version: r.Version, Brokers: brokers, ControllerID: 7}, nil, r.AllowAutoTopicCreation
	})
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}, AllowAutoTopicCreation: true}
	if id := do[*kmsg.MetadataResponse](s.client(), 11, req).ControllerID; id != 7 {
		t.Errorf("the controller is %d, want 7", id)
	}
}

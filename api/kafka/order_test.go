package kafka

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

func parkAll(group.Request) (group.Response, error, bool) { return nil, nil, false }

func heartbeatOf(name string) *kmsg.HeartbeatRequest {
	req := kmsg.NewPtrHeartbeatRequest()
	req.Group, req.MemberID = name, "m"
	return req
}

func joinOf(name string) *kmsg.JoinGroupRequest {
	req := kmsg.NewPtrJoinGroupRequest()
	req.Group, req.ProtocolType = name, "consumer"
	req.SessionTimeoutMillis = 10000
	return req
}

// TestRepliesInAnyOrder sends requests without waiting. The responses must arrive in the order of the requests, even if
// the coordinator replies in another order.
func TestRepliesInAnyOrder(t *testing.T) {
	s := newTestServer(t, parkAll)
	s.topic("t")
	c := s.client()
	const n = 100
	reqs := make([]kmsg.Request, n)
	corrs := make([]int32, n)
	for i := range reqs {
		switch {
		case i == n-1: // later requests would wait for it
			reqs[i] = fetchOf(9, [16]byte{}, "g")
			corrs[i] = c.send(9, reqs[i])
		case i%2 == 0:
			reqs[i] = heartbeatOf("g")
			corrs[i] = c.send(4, reqs[i])
		default:
			reqs[i] = commitOf(topicOf("t", [16]byte{}, 0))
			corrs[i] = c.send(9, reqs[i])
		}
	}
	waiting := make([]parked, n)
	for i := range waiting {
		waiting[i] = <-s.coordinator.parked // the coordinator gets all requests before it replies
	}
	go func() {
		for _, i := range rand.Perm(n) {
			resp, err, _ := replyOK(waiting[i].req)
			waiting[i].reply(resp, err)
		}
	}()
	for i := range reqs {
		recv[kmsg.Response](c, corrs[i], reqs[i])
	}
}

// TestWindow checks that a client which reads no responses is stopped after 128 requests.
func TestWindow(t *testing.T) {
	s := newTestServer(t, parkAll)
	c := s.client()
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		for range 3 * window {
			if _, err := c.nc.Write(frame(1, func() kmsg.Request { r := heartbeatOf("g"); r.SetVersion(4); return r }())); err != nil {
				return
			}
		}
	}()
	<-sent
	var waiting []parked
	for range window {
		waiting = append(waiting, <-s.coordinator.parked)
	}
	select {
	case <-s.coordinator.parked:
		t.Fatal("the coordinator got more requests than the window allows")
	default:
	}
	waiting[0].reply(kmsg.NewPtrHeartbeatResponse(), nil)
	waiting = append(waiting, <-s.coordinator.parked)
	for _, w := range waiting[1:] {
		w.reply(kmsg.NewPtrHeartbeatResponse(), nil)
	}
	for range 3*window - window - 1 {
		(<-s.coordinator.parked).reply(kmsg.NewPtrHeartbeatResponse(), nil)
	}
}

// TestWindowOfBytes checks that the window also limits the size of a client's requests in flight, and not only their
// number.
func TestWindowOfBytes(t *testing.T) {
	all := kmsg.NewPtrOffsetFetchRequest()
	all.Group = "g"
	for name, tc := range map[string]struct {
		version int16
		req     kmsg.Request
		atOnce  int
	}{
		"long requests":       {4, heartbeatOf(strings.Repeat("g", 30_000)), windowBytes / 30_050},
		"answers of any size": {7, all, 1},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t, parkAll)
			c := s.client()
			for range tc.atOnce + 2 {
				c.send(tc.version, tc.req)
			}
			var waiting []parked
			for range tc.atOnce {
				waiting = append(waiting, <-s.coordinator.parked)
			}
			for i := range 2 { // each response makes room for one request
				select {
				case <-s.coordinator.parked:
					t.Fatalf("the coordinator got more than %d requests", tc.atOnce)
				default:
				}
				waiting[i].reply(nil, coordinator.ErrLoading)
				waiting = append(waiting, <-s.coordinator.parked)
			}
			for _, w := range waiting[2:] {
				w.reply(nil, coordinator.ErrLoading)
			}
		})
	}
}

// TestParkedJoin checks that a parked JoinGroup delays the later requests of its connection, and no others.
func TestParkedJoin(t *testing.T) {
	s := newTestServer(t, replyOK)
	c, other := s.client(), s.client()
	join, after := joinOf("g"), heartbeatOf("g")
	first, second := c.send(9, join), c.send(4, after)
	p := <-s.coordinator.parked
	for range 10 {
		do[*kmsg.HeartbeatResponse](other, 4, heartbeatOf("h"))
	}
	if n := s.coordinator.count(); n != 11 {
		t.Fatalf("the coordinator got %d requests, not 11: one after the parked JoinGroup", n)
	}
	p.reply(kmsg.NewPtrJoinGroupResponse(), nil)
	recv[*kmsg.JoinGroupResponse](c, first, join)
	recv[*kmsg.HeartbeatResponse](c, second, after)
}

// TestCloseWhileJoining closes the connection of a parked JoinGroup. As in Kafka, the coordinator keeps the request.
// So the server must not remove the member, and must accept the late reply.
func TestCloseWhileJoining(t *testing.T) {
	for _, closer := range []string{"client", "server"} {
		t.Run(closer, func(t *testing.T) {
			s := newTestServer(t, replyOK)
			c := s.client()
			c.send(9, joinOf("g"))
			p := <-s.coordinator.parked
			joining := s.srv.connections()[0]
			if closer == "client" {
				c.nc.Close()
			} else {
				joining.close(errIdle)
			}
			p.reply(kmsg.NewPtrJoinGroupResponse(), nil)
			<-joining.done
			err := s.srv.Shutdown(t.Context()) // waits for the connection's reader
			if err != nil {
				t.Fatal(err)
			}
			if s.coordinator.count() != 1 {
				t.Errorf("the coordinator got a %T after the JoinGroup", s.coordinator.last())
			}
		})
	}
}

// TestForwardedRequestsStayInOrder mixes forwarded requests with others. A commit right after CreateTopics must see the
// topic.
func TestForwardedRequestsStayInOrder(t *testing.T) {
	s := newTestServer(t, replyOK)
	c := s.client()
	create := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = "made", 1, 1
	create.Topics = append(create.Topics, topic)
	reqs := []kmsg.Request{heartbeatOf("g"), create, commitOf(topicOf("made", [16]byte{}, 0)), kmsg.NewPtrMetadataRequest(), apiVersionsRequest(), kmsg.NewPtrMetadataRequest(), kmsg.NewPtrMetadataRequest(), heartbeatOf("g")}
	versions := []int16{4, 7, 9, 12, 3, 9, 1, 0}
	corrs := make([]int32, len(reqs))
	for i, req := range reqs {
		corrs[i] = c.send(versions[i], req)
	}
	for i, req := range reqs {
		resp := recv[kmsg.Response](c, corrs[i], req)
		if r, ok := resp.(*kmsg.OffsetCommitResponse); ok && r.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Error("a commit right after CreateTopics does not see the topic")
		}
	}
}

func (s *testServer) shutdown(ctx context.Context) chan error {
	done := make(chan error, 1)
	go func() { done <- s.srv.Shutdown(ctx) }()
	return done
}

// TestReadyResponsesShareAWrite checks that one write contains all responses that are ready.
func TestReadyResponsesShareAWrite(t *testing.T) {
	s := newTestServer(t, parkAll)
	c := s.client()
	for range 51 { // the last request shows that the handlers of the others have returned
		c.send(4, heartbeatOf("g"))
	}
	var all []parked
	for range 51 {
		all = append(all, <-s.coordinator.parked)
	}
	for _, p := range all[1:50] {
		p.reply(kmsg.NewPtrHeartbeatResponse(), nil)
	}
	all[0].reply(kmsg.NewPtrHeartbeatResponse(), nil)
	buf := make([]byte, 4096)
	c.nc.SetReadDeadline(time.Now().Add(patience))
	n, err := io.ReadAtLeast(c.nc, buf, 1)
	if err != nil || n != 50*(4+4+1+4+2+1) {
		t.Errorf("the first read has %d bytes (%v), not all 50 answers", n, err)
	}
	all[50].reply(kmsg.NewPtrHeartbeatResponse(), nil)
}

// TestHalfClosedClient checks that a client gets all responses after it has closed its sending side.
func TestHalfClosedClient(t *testing.T) {
	s := newTestServer(t, parkAll)
	c := s.client()
	first, second := c.send(4, heartbeatOf("g")), c.send(4, heartbeatOf("h"))
	all := []parked{<-s.coordinator.parked, <-s.coordinator.parked}
	if err := c.nc.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	for _, p := range all {
		p.reply(kmsg.NewPtrHeartbeatResponse(), nil)
	}
	recv[*kmsg.HeartbeatResponse](c, first, heartbeatOf("g"))
	recv[*kmsg.HeartbeatResponse](c, second, heartbeatOf("h"))
	c.closed()
}

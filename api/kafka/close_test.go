package kafka

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
)

// TestResponsesBeforeClose closes connections in several ways. Earlier requests must get their responses first, as in
// Kafka.
func TestResponsesBeforeClose(t *testing.T) {
	half := func(b []byte, n int) []byte { return b[:n] }
	metadata := headed(3, 9, make([]byte, 50)...)
	hangUp := func(t *testing.T, b *rawBroker, _ *client) { <-b.came; b.conn(t).Close() }
	otherResponse := func(t *testing.T, b *rawBroker, _ *client) { b.conn(t).Write(answerTo([]byte("....NONE"), nil)) }
	nothingMore := func(*testing.T, *rawBroker, *client) {}
	x := "x"
	refused := produce(&x, records(&kmsg.InitProducerIDResponse{ProducerID: 5}, true), to("t", [16]byte{}, 0))
	refused.Version, refused.Acks = 11, 0
	sentAll := func(t *testing.T, _ *rawBroker, c *client) {
		if err := c.nc.(*net.TCPConn).CloseWrite(); err != nil {
			t.Fatal(err)
		}
	}
	for name, tc := range map[string]struct {
		sent []byte
		ends func(*testing.T, *rawBroker, *client)
	}{
		"the broker closes":                     {metadata, hangUp},
		"the broker closes, no response":        {headed(0, 3, 0xff, 0xff, 0, 0, 9), hangUp},
		"the broker closes, several requests":   {append(metadata, metadata...), hangUp},
		"half a request for the broker":         {half(metadata, 40), sentAll},
		"half a long request":                   {half(headed(1, 9, make([]byte, 1<<20)...), 300_000), sentAll},
		"half a request without response":       {half(headed(0, 3, append([]byte{0xff, 0xff, 0, 0}, make([]byte, 500)...)...), 100), sentAll},
		"the broker answers something else":     {metadata, otherResponse},
		"a Produce without response is refused": {frame(7, refused), nothingMore},
		"the broker cannot be reached":          {metadata, nil},
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t, parkAll)
			s.topic("t")
			b := s.forwardTo()
			if tc.ends == nil {
				down := func() (net.Conn, error) { return nil, errors.New("refused") }
				s.dialBroker.Store(&down)
			}
			c := s.client()
			commit, after := commitOf(topicOf("t", [16]byte{}, 0)), heartbeatOf("g")
			first, second := c.send(9, commit), c.send(4, after)
			waiting := []parked{<-s.coordinator.parked, <-s.coordinator.parked}
			if _, err := c.nc.Write(tc.sent); err != nil {
				t.Fatal(err)
			}
			if tc.ends != nil {
				tc.ends(t, b, c)
			}
			resp, _, _ := replyOK(waiting[0].req)
			waiting[0].reply(resp, nil)
			if got := recv[*kmsg.OffsetCommitResponse](c, first, commit); showCommit(got) != "t 0:0; " {
				t.Error(showCommit(got))
			}
			waiting[1].reply(kmsg.NewPtrHeartbeatResponse(), nil)
			recv[*kmsg.HeartbeatResponse](c, second, after)
			c.closed()
		})
	}
}

// TestBrokerResponsesBeforeClose checks that a client gets the broker's response, although it has sent only half of its
// next request and closed its sending side.
func TestBrokerResponsesBeforeClose(t *testing.T) {
	s := newTestServer(t, replyOK)
	b := s.forwardTo()
	c := s.client()
	c.nc.Write(headed(3, 9, 0))
	req := <-b.came
	c.nc.Write(headed(3, 9, make([]byte, 50)...)[:40])
	if err := c.nc.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	b.conn(t).Write(answerTo(req, []byte("answer")))
	if _, body, err := c.raw(); err != nil || string(body) != "answer" {
		t.Fatal(string(body), err)
	}
	c.closed()
}

// TestParkedJoinWhenBrokerCloses checks that kcoord closes the client's connection after the broker has closed its own,
// even if a JoinGroup is parked. Otherwise the client would not notice that the broker is gone.
func TestParkedJoinWhenBrokerCloses(t *testing.T) {
	s := newTestServer(t, replyOK)
	b := s.forwardTo()
	c := s.client()
	nc := b.exchange(t, c)
	c.send(9, joinOf("g"))
	p := <-s.coordinator.parked
	nc.Close()
	c.closed()
	p.reply(kmsg.NewPtrJoinGroupResponse(), nil)
}

// TestNoRequestsAfterBrokerCloses sends two requests. The broker closes the connection instead of answering the first
// one. So the second one must not be handled.
func TestNoRequestsAfterBrokerCloses(t *testing.T) {
	s := newTestServer(t, replyOK)
	b := s.forwardTo()
	c := s.client()
	before := s.coordinator.count()
	c.nc.Write(append(headed(3, 9, 0), frame(7, func() kmsg.Request { r := heartbeatOf("g"); r.SetVersion(4); return r }())...))
	<-b.came
	b.conn(t).Close()
	c.closed()
	if n := s.coordinator.count(); n != before {
		t.Errorf("%d requests were handled", n-before)
	}
}

// TestBrokerClosesDuringRequest closes the broker's connection during a long request. The log must not blame the
// client.
func TestBrokerClosesDuringRequest(t *testing.T) {
	s := newTestServer(t, parkAll)
	here, there := net.Pipe() // a pipe returns other errors than a socket
	dial := func() (net.Conn, error) { return here, nil }
	s.dialBroker.Store(&dial)
	c := s.client()
	corr := c.send(4, heartbeatOf("g"))
	p := <-s.coordinator.parked
	if _, err := c.nc.Write(headed(1, 9, make([]byte, 1<<20)...)[:300_000]); err != nil {
		t.Fatal(err)
	}
	if _, err := io.CopyN(io.Discard, there, 100_000); err != nil {
		t.Fatal(err)
	}
	there.Close()
	p.reply(kmsg.NewPtrHeartbeatResponse(), nil)
	recv[*kmsg.HeartbeatResponse](c, corr, heartbeatOf("g"))
	c.closed()
	s.log.await(t, proxy.ErrBroker.Error())
}

// awaitBrokerResponse waits until a broker's response has begun to arrive. At that time, kcoord may not be able to send
// it yet, because earlier responses come first.
func (s *testServer) awaitBrokerResponse() {
	s.t.Helper()
	for late := time.After(patience); ; {
		for _, c := range s.srv.connections() {
			c.mu.Lock()
			n := len(c.calls)
			here := n > 0 && c.calls[n-1].forwarded && c.calls[n-1].ready
			c.mu.Unlock()
			if here {
				return
			}
		}
		select {
		case <-late:
			s.t.Fatal("the broker's answer did not arrive")
		case <-time.After(time.Millisecond):
		}
	}
}

// TestBrokerAnswersHalfARequest has a broker that responds before the request is complete.
func TestBrokerAnswersHalfARequest(t *testing.T) {
	s := newTestServer(t, parkAll)
	here, there := net.Pipe()
	dial := func() (net.Conn, error) { return here, nil }
	s.dialBroker.Store(&dial)
	c := s.client()
	corr := c.send(4, heartbeatOf("g"))
	p := <-s.coordinator.parked
	half := headed(3, 9, make([]byte, 50)...)[:40]
	c.nc.Write(half)
	if _, err := io.CopyN(io.Discard, there, int64(len(half))); err != nil {
		t.Fatal(err)
	}
	go there.Write(answerTo(half[4:], []byte("early")))
	s.awaitBrokerResponse()
	if err := c.nc.(*net.TCPConn).CloseWrite(); err != nil {
		t.Fatal(err)
	}
	p.reply(kmsg.NewPtrHeartbeatResponse(), nil)
	recv[*kmsg.HeartbeatResponse](c, corr, heartbeatOf("g"))
	if _, body, err := c.raw(); err != nil || string(body) != "early" {
		t.Fatal(string(body), err)
	}
	c.closed()
}

// TestResponsesBeforeInvalidBrokerResponse checks that an earlier response is sent even though the broker's response
// after it is invalid.
func TestResponsesBeforeInvalidBrokerResponse(t *testing.T) {
	garbage := bytes.Repeat([]byte{0xff}, 128<<10)
	for name, tc := range map[string]struct {
		key, version int16
		answer       []byte
		gateway      bool
	}{
		"incomplete":                  {3, 9, answerTo(headed(3, 9)[4:], garbage[:100])[:50], false},
		"only the head of a long one": {3, 9, answerTo(headed(3, 9)[4:], garbage)[:8], false},
		"malformed addresses":         {3, 9, answerTo(headed(3, 9)[4:], garbage[:100]), true},
		"malformed and short":         {1, 16, answerTo(headed(1, 16)[4:], garbage[:100]), true},
		"malformed and long":          {1, 16, answerTo(headed(1, 16)[4:], garbage), true},
	} {
		t.Run(name, func(t *testing.T) {
			var l Listener
			if tc.gateway {
				l.Gateway, _ = proxy.OpenGateway(proxy.Ports{}, proxy.Ports{}, zerolog.Nop())
			}
			s := newListenerServer(t, &l, parkAll)
			b := s.forwardTo()
			c := s.client()
			corr := c.send(4, heartbeatOf("g"))
			p := <-s.coordinator.parked
			c.nc.Write(headed(tc.key, tc.version, 0))
			<-b.came
			nc := b.conn(t)
			nc.Write(tc.answer)
			nc.Close()
			s.awaitBrokerResponse()
			p.reply(kmsg.NewPtrHeartbeatResponse(), nil)
			recv[*kmsg.HeartbeatResponse](c, corr, heartbeatOf("g"))
			c.closed()
			s.log.await(t, "the broker ")
		})
	}
}

// TestIdleIsNotTheBrokersFault checks that the log names the real reason if kcoord closes an idle connection.
func TestIdleIsNotTheBrokersFault(t *testing.T) {
	s := newTestServer(t, replyOK)
	var all []*client
	for range 30 {
		c := s.client()
		do[*kmsg.MetadataResponse](c, 9, kmsg.NewPtrMetadataRequest())
		all = append(all, c)
	}
	s.srv.Limit(Limits{MaxIdle: shortIdle})
	for _, c := range all {
		c.closed()
	}
	if err := <-s.shutdown(context.Background()); err != nil {
		t.Fatal(err)
	}
	if log := s.log.await(t, errIdle.Error()); strings.Contains(log, proxy.ErrBroker.Error()) {
		t.Errorf("the log is\n%s", log)
	}
}

package kafka

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

// These tests concern responses that the goroutine which reads the broker writes itself. See directConn.markArrived.

// unbufferedClient returns a client for which each write of kcoord blocks until the client has read all of it.
func (s *testServer) unbufferedClient() *client { return s.clientOver(net.Pipe()) }

// clientOver makes the server serve one end of a connection, and returns a client at the other end.
func (s *testServer) clientOver(here, there net.Conn) *client {
	s.t.Cleanup(func() { here.Close() })
	s.srv.start(newDirectConn(s.srv, there, &port{listener: &Listener{}, node: -1}))
	return &client{t: s.t, nc: here}
}

// stall forwards two requests, and answers both. It returns while kcoord is in the middle of writing the first
// response. The result has the bytes that the client has not read.
func stall(t *testing.T, c *client, b *rawBroker) (unread []byte) {
	t.Helper()
	for _, answer := range []string{"first", "second"} {
		c.send(4, kmsg.NewPtrDescribeConfigsRequest())
		unread = append(unread, answerTo(<-b.came, []byte(answer))...)
	}
	b.write(t, unread)
	if _, err := c.nc.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	return unread[1:]
}

func TestShortPathWithSlowClient(t *testing.T) {
	s := newTestServer(t, replyOK)
	c := s.unbufferedClient()
	want := stall(t, c, s.forwardTo())
	do[*kmsg.HeartbeatResponse](s.client(), 4, heartbeatOf("other"))
	corr := c.send(4, heartbeatOf("g"))
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c.nc, got); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("got %q, want %q: %v", got, want, err)
	}
	recv[*kmsg.HeartbeatResponse](c, corr, heartbeatOf("g"))
}

// TestShortPathEndsWhileClientDoesNotRead checks that a blocked write never keeps a connection or its sockets.
func TestShortPathEndsWhileClientDoesNotRead(t *testing.T) {
	for name, end := range map[string]func(*testServer, *client){
		"the client dies": func(_ *testServer, c *client) { c.nc.Close() },
		"it is idle":      func(s *testServer, _ *client) { s.srv.Limit(Limits{MaxIdle: 1}) },
		"kcoord stops":    func(s *testServer, _ *client) { s.srv.Shutdown(context.Background()) },
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t, replyOK)
			c := s.unbufferedClient()
			stall(t, c, s.forwardTo())
			stalled := s.srv.connections()[0]
			end(s, c)
			<-stalled.done
			if err := s.srv.Shutdown(context.Background()); err != nil || s.srv.sockets.open.Load() != 0 {
				t.Errorf("%d sockets are still counted: %v", s.srv.sockets.open.Load(), err)
			}
		})
	}
}

// buggyWriter panics if the goroutine that reads the broker writes to it.
type buggyWriter struct{ net.Conn }

func (c buggyWriter) Write(b []byte) (int, error) { return buggyConn{c.Conn, "ReadResponses"}.Write(b) }

// TestPanicOnShortPath also fails if another goroutine writes the response, because nothing panics then.
func TestPanicOnShortPath(t *testing.T) {
	panicstest.Expect(t, 1, 0)
	s := newTestServer(t, replyOK)
	here, there := net.Pipe()
	c := s.clientOver(here, buggyWriter{there})
	c.send(4, kmsg.NewPtrDescribeConfigsRequest())
	checkSurvival(t, s, c)
}

// TestProduceEndPrecedesResponse reads the response only after the transaction's shard has learned of it.
func TestProduceEndPrecedesResponse(t *testing.T) {
	s, w, _, p := newCountingServer(t)
	s.fakeBroker(t)
	c, req := s.unbufferedClient(), produce(ptr("x"), records(p, true), to("t", [16]byte{}, 0))
	corr := c.send(11, req)
	w.expect(t, false)
	recv[*kmsg.ProduceResponse](c, corr, req)
}

// TestWritersTakeTurns pipelines requests for kcoord and for the broker, so that all three goroutines of the connection
// write responses.
func TestWritersTakeTurns(t *testing.T) {
	s := newTestServer(t, parkAll)
	b, c := s.forwardTo(), s.client()
	random := rand.New(rand.NewPCG(1, 1))
	sizes := []int{0, 100, 16 << 10, 40 << 10, 200 << 10}
	var sent []byte
	answers := make([][]byte, 500) // by correlation id; nil for a heartbeat
	for corr := range answers {
		var req kmsg.Request = heartbeatOf("g")
		if random.IntN(3) > 0 {
			req, answers[corr] = kmsg.NewPtrDescribeConfigsRequest(), bytes.Repeat([]byte{byte(corr)}, sizes[random.IntN(len(sizes))])
		}
		req.SetVersion(4)
		sent = append(sent, frame(int32(corr), req)...)
	}
	go c.nc.Write(sent)
	nc := b.conn(t)
	go func() {
		for _, answer := range answers {
			if answer == nil {
				(<-s.coordinator.parked).reply(kmsg.NewPtrHeartbeatResponse(), nil)
			} else {
				nc.Write(answerTo(<-b.came, answer))
			}
		}
	}()
	for want, answer := range answers {
		corr, body, err := c.raw()
		if err != nil || int(corr) != want || answer != nil && !bytes.Equal(body, answer) {
			t.Fatalf("response %d has the id %d and %d bytes: %v", want, corr, len(body), err)
		}
	}
}

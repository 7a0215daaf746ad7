package kafka

import (
	"context"
	"net"
	"runtime/debug"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

// buggyConn panics if a certain function uses it.
type buggyConn struct {
	net.Conn
	function string
}

func (c buggyConn) check() {
	if strings.Contains(string(debug.Stack()), c.function+"(") {
		panic("bug")
	}
}

func (c buggyConn) Read(b []byte) (int, error)  { c.check(); return c.Conn.Read(b[:1]) }
func (c buggyConn) Write(b []byte) (int, error) { c.check(); return c.Conn.Write(b) }

// checkSurvival checks that the server closes c, serves other clients, shuts down, and has leaked nothing.
func checkSurvival(t *testing.T, s *testServer, c *client) {
	t.Helper()
	c.closed()
	do[*kmsg.ApiVersionsResponse](s.client(), 0, kmsg.NewPtrApiVersionsRequest())
	s.srv.Shutdown(context.Background())
	if n := s.srv.sockets.open.Load(); n != 0 || len(s.srv.perIP) > 0 {
		t.Errorf("%d sockets and the addresses %v are still counted", n, s.srv.perIP)
	}
	if !s.srv.memory.elements.TryAcquire(totalElements) {
		t.Error("memory is still reserved")
	}
}

func TestPanicOnTheWayToTheBroker(t *testing.T) {
	for function, version := range map[string]int16{"dialBroker": 4, "Forward": 4, "ReadResponses": 4, "Relay": 4, "Translate": 0} {
		t.Run(function, func(t *testing.T) {
			panicstest.Expect(t, 1, 0)
			s := newTestServer(t, replyOK)
			s.dialBroker.Store(new(func() (nc net.Conn, err error) {
				c := buggyConn{function: function}
				c.check()
				c.Conn, err = s.broker.Dial(t.Context())
				return c, err
			}))
			c := s.client()
			c.send(version, kmsg.NewPtrDescribeConfigsRequest())
			checkSurvival(t, s, c)
		})
	}
}

func TestPanicInLargeRequest(t *testing.T) {
	const wrongType = "no response"
	for name, decide := range map[string]func(group.Request) (group.Response, error, bool){
		"handler":  func(group.Request) (group.Response, error, bool) { panic("bug") },
		"response": always(wrongType, nil),
	} {
		t.Run(name, func(t *testing.T) {
			panicstest.Expect(t, 1, 0)
			s := newTestServer(t, decide)
			s.topic("t")
			c := s.client()
			c.send(8, commitOf(topicOf("t", [16]byte{}, make([]int32, freeElements)...)))
			checkSurvival(t, s, c)
		})
	}
}

func TestPanicInReplyCallback(t *testing.T) {
	panicstest.Expect(t, 1, 0)
	s := newTestServer(t, parkAll)
	c := s.client()
	c.send(4, heartbeatOf("first"))
	c.send(4, heartbeatOf("second"))
	<-s.coordinator.parked
	second := <-s.coordinator.parked
	for range 2 {
		second.reply(kmsg.NewPtrHeartbeatResponse(), nil)
	}
	checkSurvival(t, s, c)
}

// TestPanicEndsProduceInFlight checks that the transaction's markers do not wait for the request.
func TestPanicEndsProduceInFlight(t *testing.T) {
	panicstest.Expect(t, 1, 0)
	s, w, c, p := newCountingServer(t)
	s.srv.produce.ProduceCode = func(int16, int16) int16 { panic("bug") }
	c.send(11, produce(ptr("x"), records(p, true), to("t", [16]byte{}, 0, 1)))
	w.expect(t, false)
	checkSurvival(t, s, c)
}

// shortOfBuffers is a listener whose first Accept fails.
type shortOfBuffers struct {
	net.Listener
	hasFailed atomic.Bool
}

func (l *shortOfBuffers) Accept() (net.Conn, error) {
	if !l.hasFailed.Swap(true) {
		return nil, syscall.ENOBUFS
	}
	return l.Listener.Accept()
}

func TestAcceptIsRetried(t *testing.T) {
	s := newTestServer(t, replyOK)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go s.srv.Serve(&shortOfBuffers{Listener: l}, &Listener{})
	s.addr = l.Addr().String()
	do[*kmsg.HeartbeatResponse](s.client(), 4, heartbeatOf("g"))
}

func (c buggyConn) RemoteAddr() net.Addr { c.check(); return c.Conn.RemoteAddr() }
func (c buggyConn) Close() error         { defer c.check(); return c.Conn.Close() }

// buggyListener makes its first connection a buggyConn.
type buggyListener struct {
	net.Listener
	function string
}

func (l *buggyListener) Accept() (net.Conn, error) {
	nc, err := l.Listener.Accept()
	if err == nil && l.function != "" {
		nc, l.function = buggyConn{nc, l.function}, ""
	}
	return nc, err
}

func TestPanicWhileConnectionBeginsOrEnds(t *testing.T) {
	for _, function := range []string{"newDirectConn", "finish"} {
		t.Run(function, func(t *testing.T) {
			panicstest.Expect(t, 1, 0)
			s := newTestServer(t, replyOK)
			l, err := net.Listen("tcp", "127.0.0.1:0")
			if err != nil {
				t.Fatal(err)
			}
			go s.srv.Serve(&buggyListener{l, function}, &Listener{})
			s.addr = l.Addr().String()
			c := s.client()
			c.nc.(*net.TCPConn).CloseWrite()
			checkSurvival(t, s, c)
		})
	}
}

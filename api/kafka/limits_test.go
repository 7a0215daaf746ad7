package kafka

import (
	"encoding/binary"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/slow"
)

// corpus returns the files of testdata/malformed by name. Each contains the bytes that a client sends.
func corpus(t testing.TB) map[string][]byte {
	t.Helper()
	files, err := filepath.Glob("testdata/malformed/*")
	if err != nil || len(files) == 0 {
		t.Fatal("no corpus: ", err)
	}
	m := map[string][]byte{}
	for _, f := range files {
		b, err := os.ReadFile(f)
		if err != nil {
			t.Fatal(err)
		}
		m[filepath.Base(f)] = b
	}
	return m
}

// TestMalformed checks that a malformed request closes its connection after the responses to earlier requests. The log
// names the client.
func TestMalformed(t *testing.T) {
	s := newTestServer(t, replyOK)
	other := s.client()
	for name, bytes := range corpus(t) {
		t.Run(name, func(t *testing.T) {
			s.srv.closedLog = logLimit{}
			c := s.client()
			before := heartbeatOf("g")
			corr := c.send(4, before)
			if _, err := c.nc.Write(bytes); err != nil {
				t.Fatal(err)
			}
			recv[*kmsg.HeartbeatResponse](c, corr, before)
			c.closed()
			line := s.log.await(t, c.nc.LocalAddr().String())
			if strings.HasPrefix(name, "length-") && !strings.Contains(line, `"bytes":`) {
				t.Error("no size in ", line)
			}
			do[*kmsg.HeartbeatResponse](other, 4, heartbeatOf("g"))
		})
	}
}

// TestOtherProtocols checks that the log names the protocol if a client speaks TLS, HTTP or gRPC instead of Kafka's.
func TestOtherProtocols(t *testing.T) {
	s := newTestServer(t, replyOK)
	for first, want := range map[string]string{
		"\x16\x03\x01\x02\x00\x01\x00":         "TLS",
		"GET /metrics HTTP/1.1\r\n\r\n":        "HTTP",
		"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n":     "gRPC",
		"\x16\x00\x00\x00 only a large length": "socket.request.max.bytes\"",
	} {
		c := s.client()
		if _, err := c.nc.Write([]byte(first)); err != nil {
			t.Fatal(err)
		}
		c.closed()
		if line := s.log.await(t, c.nc.LocalAddr().String()); !strings.Contains(line, want) {
			t.Errorf("%q: %s", first, line)
		}
	}
}

// TestHugeLength announces long requests, but sends only their first bytes. The server must not allocate memory for the
// rest.
func TestHugeLength(t *testing.T) {
	s := newTestServer(t, replyOK)
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range 50 {
		nc := dialPipe(s)
		defer nc.Close()
		// The request has the largest allowed length. A write to a pipe returns when the server has read it. So after the
		// second write, the server has seen the length and has a buffer for the body.
		header := headed(kmsg.OffsetCommit.Int16(), 9)
		binary.BigEndian.PutUint32(header, 100<<20)
		for _, b := range [][]byte{header, make([]byte, 1000)} {
			if _, err := nc.Write(b); err != nil {
				t.Fatal(err)
			}
		}
		runtime.ReadMemStats(&after)
		if got := after.TotalAlloc - before.TotalAlloc; got > 8<<20 {
			t.Fatalf("%d MB were allocated for %d lengths", got>>20, i+1)
		}
	}
}

func TestTooManyConnections(t *testing.T) {
	for name, limit := range map[string]func(*Options){
		"max.connections":        func(o *Options) { o.MaxConnections = 2 },
		"max.connections.per.ip": func(o *Options) { o.MaxConnectionsPerIP = 2 },
	} {
		t.Run(name, func(t *testing.T) {
			s := newTestServer(t, replyOK, limit)
			a, b := s.client(), s.client()
			do[*kmsg.HeartbeatResponse](a, 4, heartbeatOf("g"))
			do[*kmsg.HeartbeatResponse](b, 4, heartbeatOf("g"))
			s.client().closed()
			s.log.await(t, "too many connections")
			a.nc.Close()
			for { // until the server has noticed that a is closed
				c := s.client()
				c.send(4, heartbeatOf("g"))
				if _, _, err := c.raw(); err == nil {
					break
				}
			}
			do[*kmsg.HeartbeatResponse](b, 4, heartbeatOf("g"))
		})
	}
}

// Tests set shortIdle only after their requests have arrived, because a busy machine can delay any request.
const shortIdle = 150 * time.Millisecond

// TestIdle checks which connections count as idle. A connection is idle if it sends nothing or only half a frame, or if
// it reads nothing. A connection that waits for the response to a JoinGroup is not idle.
func TestIdle(t *testing.T) {
	s := newTestServer(t, replyOK)
	silent, half, joining := s.client(), s.client(), s.client()
	half.nc.Write([]byte{0, 0, 0, 50, 0})
	join := joinOf("g")
	corr := joining.send(9, join)
	p := <-s.coordinator.parked
	s.srv.Limit(Limits{MaxIdle: shortIdle})
	silent.closed()
	half.closed()
	if log := s.log.await(t, "connections.max.idle.ms"); strings.Contains(log, `"level":"warn"`) {
		t.Errorf("the log is\n%s", log)
	}
	s.srv.Limit(Limits{})
	p.reply(kmsg.NewPtrJoinGroupResponse(), nil)
	recv[*kmsg.JoinGroupResponse](joining, corr, join)
}

// TestIdleWhileBrokerIsSilent checks that connections become idle while the broker does not respond.
func TestIdleWhileBrokerIsSilent(t *testing.T) {
	s := newTestServer(t, replyOK)
	b := s.forwardTo()
	waiting, gone, half := s.client(), s.client(), s.client()
	for _, c := range []*client{waiting, gone} {
		c.nc.Write(headed(3, 9, 0))
		<-b.came
	}
	gone.nc.Close()
	half.nc.Write(headed(3, 9, make([]byte, 1000)...)[:500])
	s.srv.Limit(Limits{MaxIdle: shortIdle})
	waiting.closed()
	half.closed()
	for gone := time.After(patience); len(s.srv.connections()) > 0; {
		select {
		case <-gone:
			t.Fatalf("%d connections are left", len(s.srv.connections()))
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// TestSilentConnections opens many connections that send nothing or half a frame. They need little memory and
// do not affect others.
func TestSilentConnections(t *testing.T) {
	n := slow.Pick(500, 10_000)
	var files syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files); err != nil {
		t.Fatal(err)
	}
	n = min(n, int(files.Cur-200)/2)
	s := newTestServer(t, replyOK)
	working := s.client()
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	conns := make([]net.Conn, n)
	var dials sync.WaitGroup
	for w := range 8 {
		dials.Go(func() {
			for i := w; i < n; i += 8 {
				nc, err := net.Dial("tcp", s.addr)
				if err != nil {
					t.Error(err)
					return
				}
				conns[i] = nc
				if i%2 == 0 {
					nc.Write([]byte{0x7f, 0, 0})
				}
			}
		})
	}
	dials.Wait()
	defer func() {
		for _, nc := range conns {
			if nc != nil {
				nc.Close()
			}
		}
	}()
	do[*kmsg.HeartbeatResponse](s.client(), 4, heartbeatOf("g")) // now the server has accepted all connections
	do[*kmsg.HeartbeatResponse](working, 4, heartbeatOf("g"))
	runtime.GC()
	runtime.ReadMemStats(&after)
	each := int64(after.HeapInuse+after.StackInuse-before.HeapInuse-before.StackInuse) / int64(n)
	t.Logf("%d connections, %d bytes each (both ends)", n, each)
	if each > 16<<10 {
		t.Errorf("%d bytes a silent connection", each)
	}
}

// TestLimitsChange changes limits while clients are connected. Open connections stay open.
func TestLimitsChange(t *testing.T) {
	s := newTestServer(t, replyOK)
	a, b := s.client(), s.client()
	do[*kmsg.HeartbeatResponse](a, 4, heartbeatOf("g"))
	do[*kmsg.HeartbeatResponse](b, 4, heartbeatOf("g"))
	s.srv.Limit(Limits{MaxConnections: 1})
	s.client().closed()
	do[*kmsg.HeartbeatResponse](a, 4, heartbeatOf("g"))
	s.srv.Limit(Limits{MaxRequestBytes: 10})
	// The connection may already wait for its next request with the old limit. The request after that is refused.
	for n := range 3 {
		_, _ = b.nc.Write(frame(int32(n), heartbeatOf("g")))
		if _, _, err := b.raw(); err != nil {
			break
		}
		if n == 2 {
			t.Error("the new limit is not used")
		}
	}
	s.log.await(t, "socket.request.max.bytes")
}

// TestMaxSockets checks that connections to the broker also count against the limit of sockets, and that closed
// connections no longer count.
func TestMaxSockets(t *testing.T) {
	s := newTestServer(t, replyOK, func(o *Options) { o.MaxSockets = 3 })
	b := s.forwardTo()
	a, other := s.client(), s.client()
	a.nc.Write(headed(3, 9, 0))
	<-b.came // the connection to the broker is open
	do[*kmsg.HeartbeatResponse](other, 4, heartbeatOf("g"))
	s.client().closed()
	s.log.await(t, "too many connections for the limit of open files")
	other.nc.Write(headed(3, 9, 0))
	other.closed()
	a.nc.Close()
	nc := b.conn(t)
	nc.Close() // kcoord still waits for the broker's response, although the client is gone
	for late := time.After(patience); s.srv.sockets.open.Load() > 0; {
		select {
		case <-late:
			t.Fatalf("%d sockets are still counted", s.srv.sockets.open.Load())
		case <-time.After(5 * time.Millisecond):
		}
	}
	do[*kmsg.HeartbeatResponse](s.client(), 4, heartbeatOf("g"))
}

func TestExceptionsFromConnectionLimits(t *testing.T) {
	local := netip.MustParseAddr("127.0.0.1")
	for name, tc := range map[string]struct {
		limits   Limits
		accepted int
	}{
		"higher for one address": {Limits{MaxConnectionsPerIP: 1, MaxConnectionsOfIP: map[netip.Addr]int{local: 3}}, 3},
		"only one address":       {Limits{MaxConnectionsPerIP: -1, MaxConnectionsOfIP: map[netip.Addr]int{local: 2}}, 2},
		"only another address":   {Limits{MaxConnectionsPerIP: -1, MaxConnectionsOfIP: map[netip.Addr]int{local.Next(): 2}}, 0},
		"one address is barred":  {Limits{MaxConnectionsOfIP: map[netip.Addr]int{local: 0}}, 0},
		"one listener":           {Limits{MaxConnectionsOfListener: map[string]int{"A": 2, "B": 1}}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			s := newListenerServer(t, &Listener{Name: "A"}, replyOK, func(o *Options) { o.Limits = tc.limits })
			for range tc.accepted {
				do[*kmsg.HeartbeatResponse](s.client(), 4, heartbeatOf("g"))
			}
			s.client().closed()
		})
	}
}

func TestIdleLimitTurnedOff(t *testing.T) {
	l, c, now := Limits{MaxIdle: -time.Millisecond}, &directConn{lastSeen: activity{at: time.Now()}}, time.Now()
	l.defaults()
	if c.isIdle(now.AddDate(1, 0, 0), l.MaxIdle) {
		t.Error("the connection is idle after a year")
	}
}

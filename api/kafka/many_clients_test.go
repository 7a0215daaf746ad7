package kafka

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
)

func TestBurstFitsIntoBrokersBacklog(t *testing.T) {
	const backlog = 50
	runWithSASL(t, 0, func(_ *testing.T, s saslServer) {
		var waiting atomic.Int32
		dial := s.port.listener.Dial
		s.port.listener.Dial = func(ctx context.Context, node int32, client *x509.Certificate) (net.Conn, error) {
			defer waiting.Add(-1)
			if waiting.Add(1) > backlog {
				return nil, context.DeadlineExceeded
			}
			time.Sleep(10 * time.Millisecond)
			return dial(ctx, node, client)
		}
		req := &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "PLAIN"}
		sent := map[*client]int32{}
		for range 4 * backlog {
			c := s.connect()
			sent[c] = c.send(1, req)
		}
		for c, corr := range sent {
			recv[*kmsg.SASLHandshakeResponse](c, corr, req)
		}
	})
}

// distantDialTime is the time for TCP and TLS to another region.
const distantDialTime = 150 * time.Millisecond

// runWithDistantBroker runs a test after a burst of clients have sent their first request, which needs the broker.
func runWithDistantBroker(t *testing.T, test func(t *testing.T, s *testServer, clients []*client)) {
	runWithStrictBroker(t, 0, func(t *testing.T, s *testServer, _ *strictBroker, _ func() *client) {
		dial := func(ctx context.Context, node int32, _ *x509.Certificate) (net.Conn, error) {
			time.Sleep(distantDialTime)
			return s.up.DialClient(ctx, node, nil)
		}
		distant := saslServer{s, &port{node: -1, listener: &Listener{SASL: true, Dial: dial}}}
		clients := make([]*client, 15*maxDials)
		for i := range clients {
			clients[i] = distant.connect()
			clients[i].send(1, &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"})
		}
		synctest.Wait()
		test(t, s, clients)
	})
}

func TestBurstReachesDistantBroker(t *testing.T) {
	runWithDistantBroker(t, func(t *testing.T, _ *testServer, clients []*client) {
		began := time.Now()
		for _, c := range clients {
			if _, _, err := c.raw(); err != nil {
				t.Fatal(err)
			}
		}
		if took := time.Since(began); took > 5*distantDialTime {
			t.Errorf("%d clients took %s", len(clients), took)
		}
	})
}

func TestShutdownEmptiesDialQueue(t *testing.T) {
	runWithDistantBroker(t, func(t *testing.T, s *testServer, _ []*client) {
		began := time.Now()
		s.srv.Shutdown(t.Context())
		if took := time.Since(began); took > distantDialTime+maxLastWrite {
			t.Errorf("the shutdown took %s", took)
		}
	})
}

func TestDialQueueWithSilentBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients = 20 * maxDials
		var q dialQueue
		var dialing, refused atomic.Int32
		for range clients {
			go func() {
				if _, err := q.enter(nil, nil); errors.Is(err, errDialQueue) {
					refused.Add(1)
				} else {
					dialing.Add(1)
				}
			}()
		}
		time.Sleep(slowDial * 3 / 2)
		if n := dialing.Load(); n != 2*maxDials {
			t.Errorf("%d clients dial, want %d", n, 2*maxDials)
		}
		closed := make(chan struct{})
		close(closed)
		if _, err := q.enter(nil, closed); !errors.Is(err, net.ErrClosed) {
			t.Errorf("a closed connection got %v", err)
		}
		time.Sleep(maxDialWait)
		if n := clients - dialing.Load() - refused.Load(); n != 0 || refused.Load() == 0 {
			t.Errorf("%d clients still wait, and %d were refused", n, refused.Load())
		}
	})
}

const deepStack = 100 << 10

// deepCoordinator needs a large stack for each request.
type deepCoordinator struct{ Coordinator }

func (c deepCoordinator) Group(req group.Request, reply func(group.Response, error)) {
	var frame [deepStack]byte
	c.Coordinator.Group(req, reply)
	runtime.KeepAlive(&frame)
}

func TestIdleConnectionsHaveSmallStacks(t *testing.T) {
	const clients = 50
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // the collector shrinks stacks
	runWithSASL(t, 0, func(t *testing.T, s saslServer) {
		s.port.listener, s.srv.singleRole.Node = &Listener{}, testNode{deepCoordinator{s.coordinator}, s.srv.o.Node}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range clients {
			s.connect().isServed()
			synctest.Wait()
		}
		runtime.ReadMemStats(&after)
		if each := (int64(after.StackInuse) - int64(before.StackInuse)) / clients; each > deepStack/2 {
			t.Errorf("each connection keeps %d bytes of stack", each)
		}
	})
}

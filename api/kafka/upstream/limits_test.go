package upstream

import (
	"context"
	"io"
	"net"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// limitedBroker is a fake broker with a limit of connections.
type limitedBroker struct {
	*broker
	hasBacklog bool          // connections beyond the limit wait (max.connections); otherwise they are closed
	maxIdle    time.Duration // connections.max.idle.ms
	places     chan struct{} // has an element for each accepted connection
}

func (b *limitedBroker) dial(ctx context.Context) (net.Conn, error) {
	behind, err := b.broker.dial(ctx)
	if err != nil {
		return nil, err
	}
	ours, theirs := net.Pipe()
	c := &socket{Conn: ours, closed: make(chan struct{})}
	isAccepted := false
	select {
	case b.places <- struct{}{}:
		isAccepted = true
	default:
	}
	go func() {
		defer behind.Close()
		defer theirs.Close()
		if !isAccepted && !b.hasBacklog {
			return
		}
		if !isAccepted {
			select {
			case b.places <- struct{}{}:
			case <-c.closed:
				return
			}
		}
		defer func() { <-b.places }()
		go func() { _, _ = io.Copy(behind, idleReader{theirs, b.maxIdle}); behind.Close() }()
		_, _ = io.Copy(theirs, behind)
	}()
	return c, nil
}

type idleReader struct {
	nc      net.Conn
	maxIdle time.Duration
}

func (r idleReader) Read(b []byte) (int, error) {
	_ = r.nc.SetReadDeadline(time.Now().Add(r.maxIdle))
	return r.nc.Read(b)
}

// socket makes a pipe behave like TCP: writes succeed before the other side accepts or after it closes.
type socket struct {
	net.Conn
	once   sync.Once
	closed chan struct{}
}

func (s *socket) Write(b []byte) (int, error) {
	go func(b []byte) { _, _ = s.Conn.Write(b) }(append([]byte(nil), b...))
	return len(b), nil
}

func (s *socket) SetDeadline(t time.Time) error {
	_ = s.Conn.SetDeadline(t)
	return nil
}

func (s *socket) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	select {
	case <-s.closed:
		return n, net.ErrClosed
	default:
	}
	if err == io.ErrClosedPipe { //nolint:errorlint // a pipe does not wrap it
		err = syscall.ECONNRESET
	}
	return n, err
}

func (s *socket) Close() error {
	s.once.Do(func() { close(s.closed) })
	return s.Conn.Close()
}

// crowd runs n clients that send a request every second, and reconnect at once.
func crowd(t *testing.T, up *Broker, node int32, n int) (leave func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for range n {
		running.Go(func() {
			l := &link{timeout: 30 * time.Second, onVersions: ignoreVersions}
			l.dial = func(ctx context.Context) (net.Conn, error) { return up.DialClient(ctx, node, nil) }
			defer l.close()
			for ctx.Err() == nil {
				if _, err := l.metadata(ctx, []string{}, nil); err == nil {
					time.Sleep(time.Second)
				}
				time.Sleep(300 * time.Millisecond)
			}
		})
	}
	return func() { cancel(); running.Wait() }
}

func TestOwnConnectionsBesideManyClients(t *testing.T) {
	for name, tc := range map[string]struct{ isGateway, hasBacklog bool }{
		"sidecar, limit for one address": {false, false},
		"sidecar, limit for all":         {false, true},
		"gateway, limit for one address": {true, false},
		"gateway, limit for all":         {true, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := &limitedBroker{newBroker(Topic{"a", id(1), 1}), tc.hasBacklog, 15 * time.Second, make(chan struct{}, 10)}
				o, node := Options{Dial: b.dial}, int32(-1)
				if tc.isGateway {
					o = Options{Seeds: []string{"h:1"}, DialTo: func(ctx context.Context, _ string) (net.Conn, error) { return b.dial(ctx) }}
					node = 4
				}
				up := Open(o)
				defer up.Close()
				ids, markers := up.ProducerIDs(false), up.Markers()
				defer ids.Close()
				defer markers.Close()
				stop := up.KeepOpen(markers, ids)
				defer func() { stop() }()
				expectService := func(when string) {
					t.Helper()
					stop() // the fake clock stands still while a call waits for the mutex of a link
					defer func() { stop = up.KeepOpen(markers, ids) }()
					_, idErr := ids.Fresh(t.Context(), 1)
					_, routeErr := markers.Route(t.Context(), []string{when})
					_, writeErr := markers.Write(t.Context(), 4, kmsg.NewPtrWriteTxnMarkersRequest())
					if topicErr := up.Topics().Ask(t.Context(), []string{"a"}, nil); idErr != nil || routeErr != nil || writeErr != nil || topicErr != nil {
						t.Errorf("%s: ids: %v; routes: %v; markers: %v; topics: %v", when, idErr, routeErr, writeErr, topicErr)
					}
				}
				time.Sleep(2 * time.Second)
				leave := crowd(t, up, node, 14)
				time.Sleep(35 * time.Second)
				expectService("after the idle time")
				b.with(func() { b.down = true })
				b.hangUp()
				time.Sleep(6100 * time.Millisecond)
				b.with(func() { b.down = false })
				time.Sleep(22 * time.Second)
				leave()
				time.Sleep(5 * time.Second)
				expectService("after a restart, when the broker has room")
			})
		})
	}
}

func TestHangingBrokerCostsNoClientItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker()
		up := b.open(t, Options{})
		nc, err := up.DialClient(t.Context(), -1, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		b.with(func() { b.hangs = true })
		time.Sleep(time.Minute)
		b.with(func() { b.hangs = false })
		if _, err := Instance(t.Context(), nc); err != nil {
			t.Error(err)
		}
	})
}

func TestRequestQuota(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(Topic{"a", id(1), 1})
		b.throttle = 5 * time.Second // longer than the timeout of a request
		t.Cleanup(func() { time.Sleep(b.throttle) })
		up := b.open(t, Options{})
		select {
		case <-up.Ready():
		case <-time.After(time.Minute):
			t.Fatal("no view of the topics: ", up.Down())
		}
		ids := up.ProducerIDs(false)
		defer ids.Close()
		if got, err := ids.Fresh(t.Context(), 20); len(got) != 1 {
			t.Errorf("the first id must not wait for others: %v, %v", got, err)
		}
		if got, err := ids.Fresh(t.Context(), 20); len(got) != 20 {
			t.Errorf("waiting producers must get their ids together: %v, %v", got, err)
		}
	})
}

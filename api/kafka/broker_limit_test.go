package kafka

import (
	"context"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
)

// troubledBroker is a broker with five clients behind kcoord. It runs with fake time.
type troubledBroker struct {
	clients []*client
	own     net.Conn // the broker's end of kcoord's first connection

	closesNew, ignoresNew atomic.Bool
	resumesAt             atomic.Pointer[time.Time]
	latency               atomic.Int64 // nanoseconds
}

func withTroubledBroker(t *testing.T, name string, trouble func(*troubledBroker)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			defer time.Sleep(time.Minute) // lets the broker's goroutines end
			s := &testServer{t: t, coordinator: newRecordingCoordinator(replyOK), log: &logLines{}}
			b := &troubledBroker{}
			b.pause(0)
			s.up = upstream.Open(upstream.Options{Addr: "broker:9092", Dial: b.dial, Log: zerolog.New(s.log)})
			defer s.up.Close()
			<-s.up.Ready()
			s.srv = New(Options{Node: testNode{s.coordinator, noTransactions{}}, Upstream: s.up})
			defer s.srv.Shutdown(t.Context())
			for range 5 {
				c := saslServer{s, &port{node: -1, listener: &Listener{}}}.connect()
				defer c.nc.Close()
				do[*kmsg.MetadataResponse](c, 4, kmsg.NewPtrMetadataRequest())
				b.clients = append(b.clients, c)
			}
			trouble(b)
			synctest.Wait()
			if open := len(s.srv.connections()); open != len(b.clients) {
				t.Errorf("%d of %d clients are connected", open, len(b.clients))
			}
		})
	})
}

func (b *troubledBroker) pause(d time.Duration) { b.resumesAt.Store(new(time.Now().Add(d))) }

func (b *troubledBroker) dial(context.Context) (net.Conn, error) {
	near, far := net.Pipe()
	if b.own == nil {
		b.own = far
	}
	switch {
	case b.closesNew.Load():
		go func() { readFrame(far); far.Close() }()
	case b.ignoresNew.Load():
		go io.Copy(io.Discard, far)
	default:
		strict := &strictBroker{}
		strict.cluster.Store("ours")
		go strict.serve(troubledConn{far, b}, &saslBroker{isComplete: true})
	}
	return near, nil
}

// pollLong lets a client wait for records that never come, with the default wait of kafka-go.
func pollLong(c *client, times int) {
	c.nc.SetDeadline(time.Time{})
	for range times {
		c.corr++
		c.nc.Write(frame(c.corr, &kmsg.FetchRequest{Version: 11, MaxWaitMillis: 10_007})) // never ends together with a timer of kcoord
		if corr, _, err := c.raw(); err == nil && corr != c.corr {
			c.t.Errorf("the client got the response to request %d, want %d", corr, c.corr)
		}
	}
}

// troubledConn delays the broker's responses, and never becomes idle.
type troubledConn struct {
	net.Conn
	broker *troubledBroker
}

func (troubledConn) SetReadDeadline(time.Time) error { return nil }

func (c troubledConn) Write(response []byte) (int, error) {
	time.Sleep(max(time.Until(*c.broker.resumesAt.Load()), time.Duration(c.broker.latency.Load())))
	for piece := range slices.Chunk(response, 8) { // the rest waits while the client does not read
		if _, err := c.Conn.Write(piece); err != nil {
			return 0, err
		}
	}
	return len(response), nil
}

func TestBrokerTroubleDisconnectsNoClient(t *testing.T) {
	withTroubledBroker(t, "pause", func(b *troubledBroker) {
		b.pause(30 * time.Second)
		time.Sleep(time.Minute)
	})
	withTroubledBroker(t, "pause beside slow consumers", func(b *troubledBroker) {
		for _, c := range b.clients {
			for range 2 { // kcoord buffers the first response, and leaves the second one in the broker's socket
				c.send(11, &kmsg.FetchRequest{})
				synctest.Wait()
			}
		}
		b.pause(30 * time.Second)
		for _, c := range b.clients {
			time.Sleep(5 * time.Second)
			c.raw()
		}
	})
	withTroubledBroker(t, "old connections resume first", func(b *troubledBroker) {
		for i := range 12 {
			length := 15*time.Second + time.Duration(i)*260*time.Millisecond
			b.pause(length)
			b.ignoresNew.Store(true)
			time.Sleep(length)
			b.ignoresNew.Store(false)
			time.Sleep(5 * time.Second)
		}
	})
	withTroubledBroker(t, "slow broker", func(b *troubledBroker) {
		b.latency.Store(int64(4 * time.Second))
		time.Sleep(time.Minute)
	})
	withTroubledBroker(t, "slow broker with long polls", func(b *troubledBroker) {
		b.latency.Store(int64(4 * time.Second))
		pollLong(b.clients[0], 4)
	})
	withTroubledBroker(t, "dead broker behind a proxy", func(b *troubledBroker) {
		b.pause(time.Minute)
		b.closesNew.Store(true)
		time.Sleep(50 * time.Second)
	})
	for name, isClosed := range map[string]bool{"limit for one address": true, "limit for all": false} {
		withTroubledBroker(t, name, func(b *troubledBroker) {
			b.closesNew.Store(isClosed)
			b.ignoresNew.Store(!isClosed)
			b.own.Close()
			pollLong(b.clients[0], 4)
		})
	}
}

package kafka

import (
	"context"
	"crypto/x509"
	"errors"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/net/heldsocket"
	"github.com/kcoord/kcoord/test/helpers/freeport"
)

// TestFollowerOfDeadBrokerRefusesConnections keeps the listener of kcoord's account down, so the clients' listener decides.
func TestFollowerOfDeadBrokerRefusesConnections(t *testing.T) {
	refused := &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	up := upstream.Open(upstream.Options{Addr: "broker:9092", Dial: func(context.Context) (net.Conn, error) { return nil, refused }})
	defer up.Close()
	var isUp atomic.Bool
	listener := &Listener{Dial: func(context.Context, int32, *x509.Certificate) (net.Conn, error) {
		if !isUp.Load() {
			return nil, refused
		}
		near, far := net.Pipe()
		return near, far.Close()
	}}
	q := &fakeQuorum{}
	q.follow()
	l, err := heldsocket.Listen(freeport.Address())
	if err != nil {
		t.Fatal(err)
	}
	s := New(Options{Node: testNode{newRecordingCoordinator(replyOK), noTransactions{}}, Upstream: up, Log: zerolog.Nop(), Quorum: q})
	defer s.Shutdown(t.Context())
	go s.Serve(heldsocket.NewRefusable(l), listener)

	await := func(who string, want error) {
		t.Helper()
		for began := time.Now(); ; time.Sleep(followInterval / 10) {
			nc, err := net.Dial("tcp", l.Addr().String())
			if err == nil {
				nc.Close()
			}
			if errors.Is(err, want) {
				return
			}
			if time.Since(began) > time.Minute {
				t.Fatalf("connecting to %s: got %v, want %v", who, err, want)
			}
		}
	}
	await("a follower without a broker", syscall.ECONNREFUSED)
	q.role.Store(&Role{Node: testNode{}})
	await("a leader without a broker", nil)
	q.role.Store(&Role{})
	await("a cut-off node without a broker", syscall.ECONNREFUSED)
	isUp.Store(true)
	await("a node whose broker is back", nil)
}

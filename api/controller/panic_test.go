package controller

import (
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/kcoord/kcoord/internal/panics/panicstest"
)

// shortOfMemory is a listener in which every second Accept fails.
type shortOfMemory struct {
	net.Listener
	fails bool
}

func (l *shortOfMemory) Accept() (net.Conn, error) {
	if l.fails = !l.fails; l.fails {
		return nil, syscall.ENOMEM
	}
	return l.Listener.Accept()
}

func TestPortSurvivesPanicsAndFailedAccepts(t *testing.T) {
	panicstest.Expect(t, 2, 0)
	p, err := Listen(Options{Address: "127.0.0.1:0"})
	check(t, err)
	defer p.Close()
	p.listener = &shortOfMemory{Listener: p.listener}
	go p.Serve("cluster", nil, Brokers{}) // a call of the replica panics
	for range 2 {
		_, err := io.ReadAll(send(t, p, servicePrefix+string(rune(Raft))))
		check(t, err)
	}
}

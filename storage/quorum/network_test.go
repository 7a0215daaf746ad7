package quorum

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// network connects the processes of a cluster in fake time. Like TCP, it delays bytes during a partition and delivers
// them afterwards.
type network struct {
	mu        sync.Mutex
	listeners map[string]*process
	cuts      map[[2]int32]chan struct{} // by sender and receiver; closed when the partition heals
	latency   time.Duration
	writes    int
	pumps     sync.WaitGroup
}

func (n *network) cut(from, to int32) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.cuts[[2]int32{from, to}] == nil {
		n.cuts[[2]int32{from, to}] = make(chan struct{})
	}
}

func (n *network) isolate(node int32) {
	for other := range int32(10) {
		n.cut(node, other)
		n.cut(other, node)
	}
}

func (n *network) heal() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, healed := range n.cuts {
		close(healed)
	}
	clear(n.cuts)
}

func (n *network) countWrites() int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.writes
}

// travel waits for one trip between two nodes. It returns false if the context ends first.
func (n *network) travel(ctx context.Context, from, to int32) bool {
	time.Sleep(n.latency/2 + rand.N(n.latency))
	n.mu.Lock()
	healed := n.cuts[[2]int32{from, to}]
	n.writes++
	n.mu.Unlock()
	return healed == nil || wait(ctx, healed)
}

func (n *network) dial(ctx context.Context, from *process, address string) (net.Conn, error) {
	n.mu.Lock()
	to := n.listeners[address]
	n.mu.Unlock()
	if to == nil || !n.travel(ctx, from.node, to.node) || !to.isAlive() || !from.isAlive() {
		return nil, errors.New("connection refused")
	}
	client, near := net.Pipe()
	server, far := net.Pipe()
	n.pumps.Go(func() { n.pump(near, far, from, to) })
	n.pumps.Go(func() { n.pump(far, near, to, from) })
	n.pumps.Go(func() { to.ServeConn(server) })
	return client, nil
}

func (n *network) pump(in, out net.Conn, from, to *process) {
	defer out.Close()
	buf := make([]byte, 8<<10)
	for {
		size, err := in.Read(buf)
		if !from.isAlive() || !n.travel(to.alive, from.node, to.node) || err != nil {
			return
		}
		if _, err := out.Write(buf[:size]); err != nil {
			return
		}
	}
}

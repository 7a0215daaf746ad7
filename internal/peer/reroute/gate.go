// Package reroute moves a broker's producers from one gateway of a quorum to another, without duplicates.
//
// A client that learns a new address for a broker drops its old connection, and repeats the requests in flight. Without
// idempotence, the broker then writes their records twice. So rerouting a broker takes three steps:
//
//  1. The old gateway tells the quorum that it serves the broker's producers: it claims the broker. While the claim lasts,
//     all gateways give clients the old gateway's port for that broker.
//  2. When the broker is assigned to another gateway, the old one holds new Produce requests. It drops its claim once the
//     broker has answered the earlier ones.
//  3. All gateways give clients the new port. The old gateway closes each producer's connection, and does not forward its
//     held request.
//
// Records of transactions need none of this, because the broker recognizes their duplicates. Records with acks=0 always pass,
// because no client would repeat them.
package reroute

import (
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// maxDrain is how long a gateway waits for the responses to its requests in flight after their broker was assigned to another
	// gateway.
	maxDrain = 2 * time.Second
	// MaxHold is how long a gateway holds new Produce requests after their broker was assigned to another gateway. If clients
	// still get the old address after this time, the gateway forwards the held requests.
	MaxHold = maxDrain + 2*time.Second
	// refreshTime is how long a producer may need to learn a broker's new address after the old gateway has refused its request.
	// The producer may reconnect to the old address meanwhile.
	refreshTime = 5 * time.Second
)

// State says whether clients reach a broker through this gateway. The quorum of kcoord's nodes decides that.
type State int

// The states of a Gate.
const (
	Unrouted State = iota // the quorum has assigned the broker to no gateway
	Assigned              // the broker is assigned to this gateway
	Draining              // the broker is assigned to another gateway, but clients still get this one's address
	Moved                 // clients get another gateway's address
)

// Gate decides whether the Produce requests that arrive at one broker's port are forwarded, held or refused.
type Gate struct {
	wake chan<- struct{}

	mu       sync.Mutex
	state    State
	since    time.Time     // when the state began
	changed  chan struct{} // closed when the state ends
	inFlight int

	// Connections have rising numbers that begin at 1.
	newest       uint64    // the newest connection that has sent a request
	newestAtMove uint64    // the value of newest when the broker moved
	refusesUntil time.Time // until then, connections newer than newestAtMove are refused too
}

// NewGate returns an Unrouted gate. It signals wake when the result of IsClaimed may have changed.
func NewGate(wake chan<- struct{}) *Gate {
	return &Gate{wake: wake, changed: make(chan struct{})}
}

// Set changes the state.
func (g *Gate) Set(state State) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if state == g.state {
		return
	}
	g.state, g.since, g.newestAtMove = state, time.Now(), g.newest
	close(g.changed)
	g.changed = make(chan struct{})
	wait.Signal(g.wake)
}

// IsClaimed reports whether clients must keep getting this gateway's address for the broker.
func (g *Gate) IsClaimed() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.state == Draining {
		return g.inFlight > 0 && time.Since(g.since) < maxDrain
	}
	return g.state == Assigned && g.newest > 0
}

// Enter reports whether a connection may forward a request. If so, the request is in flight until Leave is called. While the
// gate's state is Draining, Enter waits for up to MaxHold. It returns false if stop is closed during that wait.
func (g *Gate) Enter(conn uint64, stop <-chan struct{}) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.newest = max(g.newest, conn)
	for g.state == Draining && time.Since(g.since) < MaxHold {
		if !g.awaitChange(stop) {
			return false
		}
	}
	if g.state == Moved && g.refuses(conn) {
		return false
	}
	g.inFlight++
	return true
}

// awaitChange waits until the state changes or MaxHold has passed. It unlocks mu meanwhile.
func (g *Gate) awaitChange(stop <-chan struct{}) bool {
	changed, timeout := g.changed, time.After(MaxHold-time.Since(g.since))
	g.mu.Unlock()
	defer g.mu.Lock()
	select {
	case <-changed:
	case <-timeout:
	case <-stop:
		return false
	}
	return true
}

// refuses reports whether to refuse a request after the broker was rerouted to another gateway. It refuses the connections that
// had sent requests before the rerouting. After each such refusal, it also refuses newer connections for refreshTime. Otherwise
// it accepts newer connections, because a gateway that is cut off from the quorum may still send clients to this port.
//
// REQUIRES: mu held.
func (g *Gate) refuses(conn uint64) bool {
	if conn <= g.newestAtMove {
		g.refusesUntil = time.Now().Add(refreshTime)
	}
	return time.Now().Before(g.refusesUntil)
}

// Extend keeps a request in flight for longer: the request now needs one additional call of Leave before it ends.
func (g *Gate) Extend() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight++
}

// Leave ends a request in flight.
func (g *Gate) Leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inFlight--
	if g.inFlight == 0 && g.state == Draining {
		wait.Signal(g.wake)
	}
}

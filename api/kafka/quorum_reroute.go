package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/internal/peer/reroute"
)

// needsGate reports whether a request of n bytes must go through the port's reroute.Gate, which may forward, hold or refuse it. A
// Produce must do so if its records could be written twice when the client retries it at another gateway.
func (c *directConn) needsGate(a *call.API, h *wire.Header, n int) bool {
	if a.Key != kmsg.Produce || c.port.gate == nil {
		return false
	}
	to, err := c.route(a, h, n)
	return err == nil && to == call.ToBroker
}

// staysInGate makes the port's reroute.Gate count a forwarded Produce as in flight until the broker has answered it, or its
// connection has ended.
func (k *slot) staysInGate(gate *reroute.Gate) {
	gate.Extend()
	k.c.mu.Lock()
	defer k.c.mu.Unlock()
	k.writeEnded = func(bool) { gate.Leave() }
}

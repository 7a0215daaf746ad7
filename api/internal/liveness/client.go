package liveness

import (
	"net"
	"time"
)

// If kcoord's own host loses its network, brokers and clients go silent together. A client would learn of a closed connection
// only when its next request fails, which ends some applications. So its idle connections outlast the outage, as they do at a broker.

// maxProbedSilence is the longest silence of a running host that gets the probes of keepAlive.
const maxProbedSilence = 5 * time.Second

// client is the user of a connection to a broker.
type client struct {
	socket *net.TCPConn
	isIdle func() bool
}

// SetClient names the client that uses the connection. isIdle reports whether no request waits for the broker.
func (w *Witness) SetClient(socket *net.TCPConn, isIdle func() bool) {
	w.client.Store(&client{socket, isIdle})
}

// probeClient makes the client's host owe packets.
func (w *Witness) probeClient() {
	if c := w.client.Load(); c != nil {
		_ = c.socket.SetKeepAliveConfig(keepAlive) // fails only if the connection has ended
	}
}

// isClientAway reports whether the client is idle, and its host does not answer the probes.
func (w *Witness) isClientAway() bool {
	c := w.client.Load()
	if c == nil || !c.isIdle() {
		return false
	}
	s, err := silenceOf(c.socket)
	return err == nil && s.length > maxProbedSilence
}

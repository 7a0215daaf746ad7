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
	socket   *net.TCPConn
	isIdle   func() bool
	isProbed bool // used by the silenceWatch
}

// SetClient names the client that uses the connection. isIdle reports whether no request waits for the broker.
func (w *Witness) SetClient(socket *net.TCPConn, isIdle func() bool) {
	w.client.Store(&client{socket: socket, isIdle: isIdle})
}

// probeClient makes the client's host owe packets, or returns to the rare probes that Go sets for an accepted connection.
func (w *Witness) probeClient(isOn bool) {
	c := w.client.Load()
	if c == nil || c.isProbed == isOn {
		return
	}
	c.isProbed = isOn
	config := net.KeepAliveConfig{Enable: true}
	if isOn {
		config = keepAlive
	}
	_ = c.socket.SetKeepAliveConfig(config) // fails only if the connection has ended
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

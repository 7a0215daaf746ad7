package liveness

import (
	"net"
	"sync/atomic"
	"time"
)

// If kcoord's own host loses its network, brokers and clients go silent together. kcoord should not close their connections then.
// An idle client would notice the close only when its next request fails, and some applications exit on such a failure. So kcoord
// keeps the connections of an idle client open through the outage, as a broker does.

// maxProbedSilence is the longest time for which a running host stays silent while it gets the probes of keepAlive.
const maxProbedSilence = 5 * time.Second

// User holds the Kafka client on whose behalf kcoord uses a connection to a broker. kcoord's own connections have no such client.
// A User is safe for concurrent use.
type User struct{ client atomic.Pointer[client] }

func (u *User) self() *User { return u }

// UserOf returns the User that a connection embeds. If the connection embeds none, UserOf returns a new User whose use has no
// effect.
func UserOf(nc net.Conn) *User {
	if c, ok := nc.(interface{ self() *User }); ok {
		return c.self()
	}
	return &User{}
}

type client struct {
	socket   *net.TCPConn
	isIdle   func() bool
	isProbed bool // frequent keep-alive probes are on; only the silenceWatch uses this field
}

// SetClient names the client that uses the connection. isIdle reports whether no request waits for the broker.
func (u *User) SetClient(socket *net.TCPConn, isIdle func() bool) {
	u.client.Store(&client{socket: socket, isIdle: isIdle})
}

// probeClient turns frequent TCP keep-alive probes on or off for the client's connection. The client's host must answer them.
// When they are off, the connection has the rare probes that Go sets for an accepted connection.
func (u *User) probeClient(isOn bool) {
	c := u.client.Load()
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
func (u *User) isClientAway() bool {
	c := u.client.Load()
	if c == nil || !c.isIdle() {
		return false
	}
	s, err := silenceOf(c.socket)
	return err == nil && s.length > maxProbedSilence
}

package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// request handles one request of n bytes.
func (c *conn) request(n int) (err error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	var h wire.Header
	if err := c.header(&h, n); err != nil {
		return err
	}
	if err := c.notePeer(&h); err != nil {
		return err
	}
	if err := c.checkSpare(&h); err != nil {
		return err
	}
	key := kmsg.Key(h.Key)
	if c.isWoken.Load() && !c.isSilent(&h, n) { // conn.wake has closed the sending half of the socket, so no response can be sent; the client will retry
		return errWake
	}
	c.workarounds.NoteRequest(key, h.Version)
	a := c.srv.table[key]
	if c.session != nil && (key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate) {
		a = saslAPIs[key]
	}
	defer func() {
		if key == kmsg.Produce && errors.Is(err, proxy.ErrBroker) {
			c.pauseProducer()
		}
	}()
	if err := c.checkHost(a, &h, n); err != nil {
		return err
	}
	if key == kmsg.Fetch && c.peer() == peerReplica {
		_, _ = c.checkIsBroker() // gives a follower the brokers' receive buffers; after an error, it can still use those of the clients
	}
	switch {
	case a == nil:
		return c.forwardOpaque(c.srv.table[unknownKey], &h, n)
	case key == kmsg.ApiVersions && (h.Version > a.Max || h.Version < a.Min): // the handler answers in version 0
	case a.IsOpaque || h.Version < a.Min || h.Version > a.Max:
		return c.forwardOpaque(a, &h, n)
	}
	if c.origin != nil { // the follower has identified and admitted the client
		c.followOrigin()
	} else if a.IsOld(h.Version) || !c.isIdentified() {
		if err := c.identify(a, &h); err != nil {
			return err
		}
	}
	if c.workarounds.ShouldDelayJoin(key, c.lacksBroker) {
		return errJoinLater
	}
	if a.IsLocal() {
		return c.own(a, &h, n)
	}
	if own := c.asVoter(a, h, n); own != nil {
		return c.own(own, &h, n)
	}
	if own := c.asGuarded(a, h, n); own != nil {
		return c.own(own, &h, n)
	}
	if is, err := c.isBrokersOnly(a, &h, n); err != nil {
		return err
	} else if is {
		return c.own(brokersOnly, &h, n)
	}
	if c.needsGate(a, &h, n) {
		if !c.port.gate.Enter(c.number, c.srv.stop) {
			return errMoved
		}
		defer c.port.gate.Leave()
	}
	return c.dispatch(a, &h, n)
}

// unsupported is the error of a request with an unknown API or version.
type unsupported struct {
	error
	key, version int16
}

func (e *unsupported) Unwrap() error { return e.error }

// header reads the header of a request of n bytes, without its tagged fields. It returns an error if the client must
// authenticate first.
func (c *conn) header(h *wire.Header, n int) error {
	if n < wire.MinHeaderSize {
		return wire.ErrMalformed
	}
	if err := c.admitSize(n); err != nil {
		return err
	}
	b, err := c.in.Peek(wire.MinHeaderSize)
	if err != nil {
		return err
	}
	if h.Parse(b) > n {
		return wire.ErrMalformed
	}
	return c.admit(h.Key, n)
}

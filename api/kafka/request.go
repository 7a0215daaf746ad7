package kafka

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// request handles one request of n bytes.
func (c *directConn) request(n int) (err error) {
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
	if c.isWoken.Load() && !c.isSilent(&h, n) { // wake has closed the sending half of the socket, so no response can be sent; the client will retry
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
		c.useBrokersBuffers()
	}
	switch {
	case a == nil:
		return c.forwardOpaque(c.srv.table[unknownKey], &h, n)
	case key == kmsg.ApiVersions && (h.Version > a.Max || h.Version < a.Min): // the handler answers in version 0
	case a.IsOpaque || h.Version < a.Min || h.Version > a.Max:
		return c.forwardOpaque(a, &h, n)
	}
	if a.IsOld(h.Version) || !c.isIdentified() {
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

// header is like readHeader, but returns an error if the client must authenticate first.
func (c *directConn) header(h *wire.Header, n int) error {
	if err := c.admitSize(n); err != nil {
		return err
	}
	if err := c.readHeader(h, n); err != nil {
		return err
	}
	return c.admit(h.Key, n)
}

// own reads a request of n bytes that kcoord handles itself, and passes it to its handler.
func (c *directConn) own(a *call.API, h *wire.Header, n int) error {
	b, err := c.gather(a, h, n)
	if err != nil {
		return err
	}
	c.setClientID(h.ClientID)
	if isForBroker, err := c.isForBrokerItself(a, h.Version, b[h.Size:]); err != nil {
		return err
	} else if isForBroker {
		return c.forward(a, h, n, false, nil)
	}
	k, elements, err := c.beginOwn(a, h, b[h.Size:], n)
	if err != nil {
		return err
	}
	c.noteBody(k, b[h.Size:])
	if a.Key == kmsg.OffsetFetch {
		return c.handle(k, waitingFetch{k, c, h.Size, n}.handle, b[h.Size:], n, elements)
	}
	return c.handle(k, c.handlerOf(a, b[:n]), b[h.Size:], n, elements)
}

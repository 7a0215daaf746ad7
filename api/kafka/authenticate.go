package kafka

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// Most frames before authentication fit into smallLoginBytes. All longer frames share a budget of largeLoginBytes, so that
// unauthenticated clients cannot exhaust the memory.
const (
	smallLoginBytes = 16 << 10
	largeLoginBytes = 16 << 20
)

var (
	errLoginTooLarge = fmt.Errorf("%w: the client sent more than sasl.server.max.receive.size bytes in one request", access.ErrAuthentication)
	errLargeLogins   = fmt.Errorf("%w: too many other clients are sending large SASL tokens", access.ErrAuthentication)
)

// secure runs before the first request. It completes the TLS handshake, and starts the SASL session.
func (c *directConn) secure() error {
	l, timeout := c.port.listener, c.srv.limits.Load().AuthenticationTimeout
	if l.TLS != nil {
		if err := c.acceptTLS(timeout); err != nil {
			return err
		}
	}
	if l.SASL {
		c.session = access.NewSession(loginRequests{c}, timeout, c.close)
	}
	return nil
}

// loginRequests is the access.Broker through which a SASL session sends its requests.
type loginRequests struct{ c *directConn }

// Ask implements access.Broker for the SASL session. The session sends a Metadata request to confirm a login. Ask keeps the
// cluster id from that response, so that checkBrokerAfterLogin need not send Metadata again. checkBrokerAfterLogin still needs a
// separate request to check the broker's node id.
func (l loginRequests) Ask(req kmsg.Request) (kmsg.Response, error) {
	resp, err := ownRequests{l.c, "kcoord"}.Ask(req)
	if m, is := resp.(*kmsg.MetadataResponse); is {
		l.c.loginCluster.Store(m.ClusterID)
	}
	return resp, err
}

func (c *directConn) acceptTLS(timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(c.Context(), timeout)
	defer cancel()
	nc, err := c.port.listener.TLS.Accept(ctx, c.nc)
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, syscall.ECONNRESET): // health checks connect and close
		return errClientGone
	case err != nil:
		return cmp.Or(c.endError(), fmt.Errorf("%w: %w", access.ErrAuthentication, err))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.nc, c.certificate = nc, nc.Peer()
	return nil
}

// isStranger reports whether the client still has to authenticate with SASL.
func (c *conn) isStranger() bool { return c.session != nil && !c.session.IsAuthenticated() }

// readRawTokens handles the tokens that follow SaslHandshake 0. It returns when a request arrives.
func (c *directConn) readRawTokens() error {
	for c.session != nil && c.session.AcceptsTokens() {
		b, err := c.in.Peek(4)
		if err != nil {
			return err
		}
		n := int(int32(binary.BigEndian.Uint32(b)))
		if n < 0 {
			return wire.ErrNegativeSize
		}
		if b, err = c.in.Peek(4 + min(n, 1)); err != nil || !c.session.IsToken(b[4:]) {
			return err
		}
		c.in.Discard(4)
		if err := c.rawToken(n); err != nil {
			return err
		}
	}
	return nil
}

// rawToken answers a token of n bytes.
func (c *directConn) rawToken(n int) error {
	if err := c.admitLogin(n); err != nil {
		return err
	}
	token, err := c.in.Peek(n)
	if err != nil {
		return err
	}
	c.flushed()
	answer, err := c.session.Token(token)
	c.in.Discard(n)
	if err != nil || len(answer) == 0 {
		return err
	}
	_, err = c.nc.Write(answer)
	return err
}

// admitSize refuses an oversized request from an unauthenticated client, without reading it.
func (c *directConn) admitSize(n int) error {
	if !c.isStranger() || n <= c.srv.limits.Load().MaxSASLBytes {
		return nil
	}
	err := c.session.Confirm()
	if errors.Is(err, access.ErrAuthentication) {
		return errLoginTooLarge
	}
	return err
}

// admit returns an error if the SASL session does not allow a request of n bytes. The caller has read only the request's header.
func (c *directConn) admit(key int16, n int) error {
	if c.session == nil {
		return nil
	}
	if err := c.session.Admit(key); err != nil {
		return err
	}
	if c.isStranger() {
		return c.admitLogin(n)
	}
	if c.needsCheck && key != kmsg.SASLHandshake.Int16() { // a client that sends SaslHandshake may have an expired session, so the check of the broker could fail
		return c.checkBrokerAfterLogin()
	}
	return nil
}

// admitLogin returns an error if an unauthenticated client's frame of n bytes exceeds a memory limit.
func (c *directConn) admitLogin(n int) error {
	switch {
	case n > c.srv.limits.Load().MaxSASLBytes:
		return errLoginTooLarge
	case n > smallLoginBytes && !c.srv.memory.logins.add(&c.conn, n):
		return errLargeLogins
	}
	return nil
}

// saslAPIs override their entries in the dispatch table on a listener with SASL.
var saslAPIs = map[kmsg.Key]*call.API{
	kmsg.SASLHandshake:    {Key: kmsg.SASLHandshake, Max: 1, Flexible: 2, Handle: onDirect((*directConn).sasl)},
	kmsg.SASLAuthenticate: {Key: kmsg.SASLAuthenticate, Max: 2, Flexible: 2, Handle: onDirect((*directConn).sasl)},
}

// sasl handles SaslHandshake and SaslAuthenticate requests.
func (c *directConn) sasl(k *call.Call, body []byte) error {
	req := k.API.Key.Request()
	req.SetVersion(k.Version)
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	c.forgetRights() // a new token may have other rights
	resp, err := c.session.Handle(req)
	if resp == nil {
		return err
	}
	c.saslErr = err
	k.CompleteWith(resp)
	return nil
}

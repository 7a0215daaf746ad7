package upstream

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/internal/exchange"
)

// maxLoginBackoff limits the pause after failed logins, which grows by a second with each failure.
const maxLoginBackoff = 10 * time.Second

// LoginError means that a broker was reached, but TLS or SASL failed. Its text contains no secrets.
type LoginError struct{ err error }

func (e *LoginError) Error() string { return e.err.Error() }
func (e *LoginError) Unwrap() error { return e.err }

func loginErrorf(format string, args ...any) error { return &LoginError{fmt.Errorf(format, args...)} }

func isLoginError(err error) bool {
	_, is := errors.AsType[*LoginError](err)
	return is
}

// loginBackoff keeps a link from repeating a failed login at once. Brokers log each attempt, and may lock the account.
type loginBackoff struct {
	failures int
	err      error
	until    time.Time
	tried    *credentials // the credentials that were newest at the latest attempt; the pause ends early if newer ones replace them
}

// backOff starts a pause if err is a LoginError, and all brokers were tried. It returns err.
func (l *link) backOff(err error) error {
	if isLoginError(err) {
		l.backoff.failures++
		rounds := l.backoff.failures / l.count()
		l.backoff.err, l.backoff.until = err, time.Now().Add(min(time.Duration(rounds)*time.Second, maxLoginBackoff))
	}
	return err
}

// logIn authenticates the connection, or renews its session (KIP-368). After a failure the connection is closed.
func (l *link) logIn(ctx context.Context) error {
	l.renewAt = time.Time{}
	if l.mechanism == nil {
		return nil
	}
	began := time.Now()
	lifetime, err := l.authenticate(ctx)
	if err != nil {
		l.moveOn()
		l.close()
		return err
	}
	if lifetime > 0 {
		l.renewAt = began.Add(lifetime / 10 * 6)
	}
	return nil
}

// authenticate returns the lifetime of the new session, or zero if it does not expire.
func (l *link) authenticate(ctx context.Context) (time.Duration, error) {
	mechanism := l.mechanism
	if l.credentials != nil {
		mechanism = l.credentials
	}
	name := mechanism.Name()
	session, token, err := mechanism.Authenticate(ctx, cmp.Or(l.dialed, l.nc.RemoteAddr().String()))
	if err != nil {
		return 0, loginErrorf("%s: %w", name, err)
	}
	switch resp, err := l.offerMechanism(ctx, name); {
	case err != nil:
		return 0, err
	case resp.ErrorCode == kerr.UnsupportedSaslMechanism.Code:
		return 0, loginErrorf("the broker's listener does not offer %s: set sasl.mechanism to one of %s", name, strings.Join(resp.SupportedMechanisms, ", "))
	case resp.ErrorCode != 0:
		return 0, loginErrorf("the broker's listener does not use SASL: set security.protocol to PLAINTEXT or SSL, or use another listener")
	}
	for done := false; ; {
		req := &kmsg.SASLAuthenticateRequest{Version: max(0, l.saslVersion), SASLAuthBytes: token}
		resp := req.ResponseKind().(*kmsg.SASLAuthenticateResponse)
		if err := l.exchange(ctx, req, resp); err != nil {
			return 0, err
		}
		if resp.ErrorCode != 0 {
			reason := kerr.TypedErrorForCode(resp.ErrorCode).Message
			if resp.ErrorMessage != nil {
				reason = *resp.ErrorMessage
			}
			if strings.Contains(reason, "Too many connects") { // Amazon MSK
				return 0, loginErrorf("the broker has reached its limit of new %s logins per second (%s): try again, or use larger brokers", name, reason)
			}
			return 0, loginErrorf("the broker refused the %s login (%s): correct the credentials", name, reason)
		}
		token = nil
		if !done {
			if done, token, err = session.Challenge(resp.SASLAuthBytes); err != nil {
				return 0, loginErrorf("%s: %w", name, err)
			}
		}
		if done && len(token) == 0 { // with Kerberos, a last token must still be sent after done is true
			const year = 365 * 24 * time.Hour // avoids an overflow
			return time.Duration(min(resp.SessionLifetimeMillis, year.Milliseconds())) * time.Millisecond, nil
		}
	}
}

func (l *link) offerMechanism(ctx context.Context, name string) (*kmsg.SASLHandshakeResponse, error) {
	req := &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: name}
	resp := req.ResponseKind().(*kmsg.SASLHandshakeResponse)
	return resp, l.exchange(ctx, req, resp)
}

// explainMissingLogin returns a clearer error than err if a connection's first request failed because the listener requires SASL.
// Such a listener answers ApiVersions, and then closes the connection without giving a reason.
func (l *link) explainMissingLogin(ctx context.Context, err error) error {
	if l.mechanism != nil || l.saslVersion < 0 || !exchange.WasClosed(err) {
		return err
	}
	nc, dialErr := l.dial(ctx)
	if dialErr != nil {
		return err
	}
	defer nc.Close()
	resp, askErr := (&link{nc: nc, timeout: l.timeout}).offerMechanism(ctx, "NONE")
	if askErr != nil || resp.ErrorCode != kerr.UnsupportedSaslMechanism.Code || len(resp.SupportedMechanisms) == 0 {
		return err
	}
	return loginErrorf("the broker's listener requires SASL: set security.protocol to SASL_PLAINTEXT or SASL_SSL, and sasl.mechanism to one of %s", strings.Join(resp.SupportedMechanisms, ", "))
}

// explainAlert replaces the result of a read if the broker has sent a TLS alert instead of a response.
func explainAlert(head []byte, err error) error {
	// A TLS alert record begins with the type 21, the version 3.x and the length 2.
	if head[0] == 21 && head[1] == 3 && head[3] == 0 && head[4] == 2 {
		return loginErrorf("the broker's listener uses TLS: set security.protocol to SSL or SASL_SSL")
	}
	// In TLS 1.3, a client learns only after the handshake that its certificate was refused.
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "remote error" {
		return loginErrorf("the broker refused the TLS connection (%w): use a key store with a certificate that the broker trusts, for example in ssl.keystore.location", op.Err)
	}
	return err
}

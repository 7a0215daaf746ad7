package access

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Errors that end a connection.
var (
	// ErrAuthentication is wrapped by the errors of clients that could not prove who they are.
	ErrAuthentication = errors.New("authentication failed")
	ErrExpired        = errors.New("the SASL session has expired, and the client did not re-authenticate")

	errTimeout     = fmt.Errorf("%w: the client did not finish within authentication.timeout.ms", ErrAuthentication)
	errNoHandshake = fmt.Errorf("%w: the client sent a request before SaslHandshake: check its security.protocol", ErrAuthentication)
	errUnfinished  = fmt.Errorf("%w: the client sent a request before it had finished SASL", ErrAuthentication)
	errNoSASL      = fmt.Errorf("%w: the broker's listener does not use SASL: check upstream and upstream.security.protocol", ErrAuthentication)
)

// Session passes a client's SASL exchange to the broker, and watches the outcome.
//
// SASL responses do not show whether the exchange is complete. The first step of SCRAM has no error code, and neither
// has the rejection of an OAUTHBEARER token. So before the client's first ordinary request, the session asks the broker
// for Metadata. The broker answers this only on an authenticated connection, whatever the mechanism.
//
// Only one goroutine may call the methods, except for IsAuthenticated and IfValid.
type Session struct {
	broker          Broker
	timeout         time.Duration
	isAuthenticated atomic.Bool
	expires         time.Time // zero: the session does not expire
	mechanism       string
	isRaw           bool // after SaslHandshake 0, tokens have no request header

	mu           sync.Mutex // held during requests to the broker, because the callback of deadline may send a request from another goroutine
	deadline     *time.Timer
	hasHandshake bool
	tokens       int // how many tokens the broker has answered since the latest handshake
	isClosed     bool
}

// NewSession starts the session of a new connection. Each authentication must finish within timeout. Otherwise another
// goroutine calls closeConn.
func NewSession(broker Broker, timeout time.Duration, closeConn func(error)) *Session {
	s := &Session{broker: broker, timeout: timeout}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.deadline = time.AfterFunc(timeout, func() {
		if s.Confirm() != nil { // a client may authenticate and then stay silent
			closeConn(errTimeout)
		}
	})
	return s
}

// Close cancels the timeout for authentication. After Close returns, the session no longer uses the broker.
func (s *Session) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isClosed = true
	s.deadline.Stop()
}

// IsAuthenticated reports whether the broker has confirmed the latest authentication.
func (s *Session) IsAuthenticated() bool { return s.isAuthenticated.Load() }

// IfValid calls send if the session is authenticated and not about to expire. No re-authentication begins while send runs. Any
// goroutine may call IfValid.
func (s *Session) IfValid(send func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.IsAuthenticated() && (s.expires.IsZero() || time.Until(s.expires) > expiryMargin) {
		send()
	}
}

// expiryMargin is the time allowed for a request to reach the broker before the session expires. If the request arrives after the
// expiry, the broker closes the connection.
const expiryMargin = time.Second

// Admit returns an error if the client must not send a request with this API key now.
func (s *Session) Admit(key int16) error {
	switch key := kmsg.Key(key); {
	case key == kmsg.SASLHandshake: // KIP-368: even an expired session can re-authenticate
		return nil
	case !s.expires.IsZero() && time.Until(s.expires) < 0:
		return ErrExpired
	case s.IsAuthenticated(), key == kmsg.ApiVersions, key == kmsg.SASLAuthenticate:
		return nil
	}
	return s.Confirm()
}

// Confirm returns an error unless the client has finished its authentication.
func (s *Session) Confirm() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.confirm()
}

func (s *Session) confirm() error {
	switch {
	case s.IsAuthenticated():
		return nil
	case !s.hasHandshake:
		return errNoHandshake
	case s.tokens == 0 || s.isClosed:
		return errUnfinished
	}
	resp, err := s.broker.Ask(&kmsg.MetadataRequest{Version: 4, Topics: []kmsg.MetadataRequestTopic{}})
	if err != nil {
		return err
	}
	// The broker refuses an unauthenticated client with an empty response, because this version of Metadata has no top-level
	// error code.
	if m := resp.(*kmsg.MetadataResponse); m.ClusterID == nil && len(m.Brokers) == 0 {
		return errUnfinished
	}
	s.deadline.Stop()
	s.isAuthenticated.Store(true)
	return nil
}

// Handle answers a SaslHandshake or SaslAuthenticate request. After an error, the caller sends the response if there
// is one, and closes the connection. The caller also sets the version of the response.
func (s *Session) Handle(req kmsg.Request) (kmsg.Response, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if handshake, ok := req.(*kmsg.SASLHandshakeRequest); ok {
		return s.handshake(handshake)
	}
	return s.authenticate(req.(*kmsg.SASLAuthenticateRequest).SASLAuthBytes)
}

func (s *Session) handshake(req *kmsg.SASLHandshakeRequest) (kmsg.Response, error) {
	if s.hasHandshake {
		switch err := s.confirm(); {
		case errors.Is(err, errUnfinished):
			return &kmsg.SASLHandshakeResponse{ErrorCode: kerr.IllegalSaslState.Code}, err
		case err != nil:
			return nil, err
		}
	}
	resp, err := s.broker.Ask(&kmsg.SASLHandshakeRequest{Version: 1, Mechanism: req.Mechanism})
	if err != nil {
		return nil, err
	}
	switch r := resp.(*kmsg.SASLHandshakeResponse); {
	case r.ErrorCode == kerr.IllegalSaslState.Code && s.hasHandshake: // the broker refuses to re-authenticate now
		return resp, nil
	case r.ErrorCode == kerr.IllegalSaslState.Code:
		return resp, errNoSASL
	case r.ErrorCode != 0:
		return resp, fmt.Errorf("%w: the broker offers the mechanisms %v, but not %.40q", ErrAuthentication, r.SupportedMechanisms, req.Mechanism)
	case s.hasHandshake:
		s.deadline.Reset(s.timeout)
	}
	s.isAuthenticated.Store(false)
	s.hasHandshake, s.tokens, s.expires = true, 0, time.Time{}
	s.mechanism, s.isRaw = req.Mechanism, req.Version == 0
	return resp, nil
}

// authenticate always sends version 1, because version 0 does not report the lifetime of the session. The broker itself
// refuses a re-authentication that changes the principal.
func (s *Session) authenticate(token []byte) (kmsg.Response, error) {
	if !s.hasHandshake {
		return nil, errNoHandshake
	}
	resp, err := s.broker.Ask(&kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: token})
	if err != nil {
		return nil, err
	}
	r := resp.(*kmsg.SASLAuthenticateResponse)
	switch {
	case r.ErrorCode == kerr.IllegalSaslState.Code && !s.isRaw: // the exchange was already complete
		return resp, nil
	case r.ErrorCode != 0 && r.ErrorMessage != nil:
		return resp, fmt.Errorf("%w with %s: the broker says %.200q", ErrAuthentication, s.mechanism, *r.ErrorMessage)
	case r.ErrorCode != 0:
		return resp, fmt.Errorf("%w with %s: %w", ErrAuthentication, s.mechanism, kerr.ErrorForCode(r.ErrorCode))
	}
	s.tokens++
	if r.SessionLifetimeMillis <= 0 {
		return resp, nil
	}
	// The response has a session lifetime, so it is the last one of the SASL exchange. Confirm the authentication with the broker
	// now. If kcoord waited for the client's next request, the session might have expired by then.
	s.expires = time.Now().Add(time.Duration(min(r.SessionLifetimeMillis, maxLifetime.Milliseconds())) * time.Millisecond)
	return resp, s.confirm()
}

// maxLifetime caps the lifetime of a session. Otherwise a token that never expires would overflow time.Duration.
const maxLifetime = 100 * 365 * 24 * time.Hour

// AcceptsTokens reports whether the next frame may be a raw token, which can even be empty. IsToken then decides.
func (s *Session) AcceptsTokens() bool { return s.isRaw && !s.IsAuthenticated() }

// IsToken reports whether a frame is a raw SASL token rather than a request. Requests begin with a zero byte, because all API
// keys are below 256. Among the tokens of Kafka's mechanisms, only PLAIN's first token also begins with a zero byte.
func (s *Session) IsToken(start []byte) bool {
	return s.tokens == 0 || len(start) == 0 || start[0] != 0
}

// Token answers a raw token, which is a SASL token without a request header. It returns the bytes to send to the client. Raw
// tokens have no error code, so after an error the caller just closes the connection.
func (s *Session) Token(token []byte) ([]byte, error) {
	resp, err := s.Handle(&kmsg.SASLAuthenticateRequest{SASLAuthBytes: token})
	if err != nil {
		return nil, err
	}
	answer := resp.(*kmsg.SASLAuthenticateResponse).SASLAuthBytes
	if len(answer) == 0 && s.mechanism == "GSSAPI" { // GSSAPI's last step has no answer, whereas PLAIN sends an empty one
		return nil, nil
	}
	return append(binary.BigEndian.AppendUint32(nil, uint32(len(answer))), answer...), nil
}

package upstream

import (
	"context"
	"sync"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/kcoord/kcoord/api/internal/exchange"
)

// Login is a mechanism whose password can change while kcoord runs. The brokers and kcoord never get a new password at the same
// moment. So a link that is refused with the newest password tries the previous one, and open connections stay open.
type Login struct {
	log zerolog.Logger

	mu       sync.Mutex
	newest   *credentials
	previous *credentials // the latest ones before newest that a broker has accepted; nil if there are none
	accepted *credentials // by the latest login of a link; nil before the first one
}

// credentials is one version of a Login.
type credentials struct {
	sasl.Mechanism
	hasWorked, hasWarned bool // protected by Login.mu
}

// NewLogin returns a Login that begins with a mechanism.
func NewLogin(m sasl.Mechanism, log zerolog.Logger) *Login {
	return &Login{log: log, newest: &credentials{Mechanism: m}}
}

// Replace changes the password. The mechanism must have the same name and user as before.
func (g *Login) Replace(m sasl.Mechanism) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.newest.hasWorked || g.previous == nil { // a mistyped password must not displace the one that works
		g.previous = g.newest
	}
	g.newest = &credentials{Mechanism: m}
}

func (g *Login) both() (newest, previous *credentials) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.newest, g.previous
}

// noteAccepted records a successful login. The argument refusal is the error of the newest credentials, or nil.
func (g *Login) noteAccepted(c *credentials, refusal error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case refusal != nil && !g.newest.hasWarned:
		g.newest.hasWarned = true
		g.log.Warn().Err(refusal).Msg("the account's new password does not work yet, so kcoord uses the previous one: change it at the brokers before kcoord restarts")
	case c == g.newest && g.previous != nil && !c.hasWorked:
		g.log.Info().Msg("a broker has accepted the account's new password")
	}
	c.hasWorked, g.accepted = true, c
}

// Name implements sasl.Mechanism.
func (g *Login) Name() string {
	newest, _ := g.both()
	return newest.Name()
}

// Authenticate implements sasl.Mechanism for franz-go, which cannot try two passwords. It uses the one with which dialChecked
// has just logged in.
func (g *Login) Authenticate(ctx context.Context, addr string) (sasl.Session, []byte, error) {
	g.mu.Lock()
	c := g.accepted
	if c == nil {
		c = g.newest
	}
	g.mu.Unlock()
	return c.Authenticate(ctx, addr)
}

// newestCredentials returns nil unless the link has a Login.
func (l *link) newestCredentials() (newest *credentials) {
	if g, ok := l.mechanism.(*Login); ok {
		newest, _ = g.both()
	}
	return newest
}

// startWithEither is like start, but tries both passwords of a Login. The link renews its session with the one that has worked.
func (l *link) startWithEither(ctx context.Context) error {
	g, ok := l.mechanism.(*Login)
	if !ok {
		return l.start(ctx, l.fallback.versions())
	}
	newest, previous := g.both()
	addr := l.addr
	l.credentials, l.backoff.tried = newest, newest
	err := l.start(ctx, l.fallback.versions())
	if err == nil {
		g.noteAccepted(newest, nil)
	}
	if previous == nil || !isLoginError(err) || exchange.WasClosed(err) {
		return err
	}
	l.credentials, l.addr = previous, addr // ask the same broker
	if l.start(ctx, l.fallback.versions()) != nil {
		return err
	}
	g.noteAccepted(previous, err)
	return nil
}

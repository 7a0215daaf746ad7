package upstream

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/kcoord/kcoord/api/internal/exchange"
)

// Login is a SASL mechanism whose password can change while kcoord runs. A new password does not reach the brokers and kcoord at
// the same moment. So if a broker refuses the newest password, kcoord tries older ones. A change of the password closes no
// connection.
type Login struct {
	log zerolog.Logger

	mu       sync.Mutex
	newest   *credentials
	older    []*credentials // empty before the first Replace; the slice never changes
	accepted *credentials   // the credentials of the latest successful login; nil before the first one
}

// credentials is the SASL mechanism for one of the passwords of a Login.
type credentials struct {
	sasl.Mechanism
	hasWorked, hasWarned bool // protected by Login.mu
}

// NewLogin returns a Login that uses m until Replace is called.
func NewLogin(m sasl.Mechanism, log zerolog.Logger) *Login {
	return &Login{log: log, newest: &credentials{Mechanism: m}}
}

// Replace changes the password. The mechanism must have the same name and user as before.
func (g *Login) Replace(m sasl.Mechanism) {
	g.mu.Lock()
	defer g.mu.Unlock()
	// Keep two older passwords: the one that worked last, and the one that m replaces. The brokers may have either.
	proven := g.newest
	if g.older != nil {
		proven = g.older[0]
	}
	g.older = slices.Compact([]*credentials{cmp.Or(g.accepted, proven), g.newest})
	g.newest = &credentials{Mechanism: m}
}

func (g *Login) all() (newest *credentials, older []*credentials) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.newest, g.older
}

// noteAccepted records that a broker has accepted the credentials c. If the broker refused the newest credentials first, refusal
// is that error. Otherwise it is nil.
func (g *Login) noteAccepted(c *credentials, refusal error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case refusal != nil && !g.newest.hasWarned:
		g.newest.hasWarned = true
		g.log.Warn().Err(refusal).Msg("the account's new password does not work yet, so kcoord uses the previous one: change it at the brokers before kcoord restarts")
	case c == g.newest && g.older != nil && !c.hasWorked:
		g.log.Info().Msg("a broker has accepted the account's new password")
	}
	c.hasWorked, g.accepted = true, c
}

// Name implements sasl.Mechanism.
func (g *Login) Name() string {
	newest, _ := g.all()
	return newest.Name()
}

// Authenticate implements sasl.Mechanism for franz-go, which can try only one password. It uses the password with which
// dialChecked has just logged in.
func (g *Login) Authenticate(ctx context.Context, addr string) (sasl.Session, []byte, error) {
	g.mu.Lock()
	c := g.accepted
	if c == nil {
		c = g.newest
	}
	g.mu.Unlock()
	return c.Authenticate(ctx, addr)
}

// newestCredentials returns the most recent credentials of the link's Login, or nil if the link does not use a Login.
func (l *link) newestCredentials() (newest *credentials) {
	if g, ok := l.mechanism.(*Login); ok {
		newest, _ = g.all()
	}
	return newest
}

// startWithAnyPassword is like start, but tries the passwords of a Login in turn. The link later renews its SASL session with the
// password that has worked.
func (l *link) startWithAnyPassword(ctx context.Context) error {
	g, ok := l.mechanism.(*Login)
	if !ok {
		return l.start(ctx, l.fallback.versions())
	}
	newest, older := g.all()
	addr := l.addr
	l.backoff.tried = newest
	var refusal error // the error with which the newest password failed
	for _, c := range append([]*credentials{newest}, older...) {
		l.credentials, l.addr = c, addr // reset the address, so that each password is tried at the same broker
		err := l.start(ctx, l.fallback.versions())
		if err == nil {
			g.noteAccepted(c, refusal)
			return nil
		}
		refusal = cmp.Or(refusal, err)
		if !isLoginError(err) || exchange.WasClosed(err) {
			break
		}
	}
	return refusal
}

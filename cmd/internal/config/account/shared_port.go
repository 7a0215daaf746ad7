package account

import (
	"context"
	"fmt"
	"os"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/internal/net/localuser"
)

// SharedPort is a port that a sidecar takes over from its broker (sidecar.takes.port). The broker keeps listening on the port
// until it is reconfigured to listen on the listener's upstream address.
type SharedPort struct {
	l        config.Listener
	upstream string
	user     localuser.User

	// These fields hold the socket that Inspect has last probed, and the result. Only Inspect uses them. It does not probe that
	// socket again, because the broker logs an error for each probe with the wrong protocol. The result stays valid, because a
	// socket never changes its protocol.
	probed  localuser.Socket
	mistake error
}

// OpenSharedPort returns the SharedPort of a listener. It fails if the user in sidecar.broker.user does not exist.
func OpenSharedPort(l config.Listener) (*SharedPort, error) {
	g, err := guard(l.Upstream)
	return &SharedPort{l: l, upstream: l.Upstream.Servers[0], user: g.User}, err
}

// Moved returns the socket on which the broker listens at the upstream address. It returns false if the broker's user has no
// socket there. It opens no connection.
func (p *SharedPort) Moved() (localuser.Socket, bool) {
	s, exists := localuser.ListeningAt(p.upstream)
	return s, exists && s.BelongsTo(p.user) == nil
}

// BrokerHasPort reports whether the broker still listens on the clients' port. It opens no connection.
func (p *SharedPort) BrokerHasPort() bool {
	_, hasMoved := p.Moved()
	front, exists := localuser.ListeningAt(p.l.Listen)
	return !hasMoved && exists && front.BelongsTo(p.user) == nil
}

// Finding tells where the broker listens. With HasMoved, it listens at the address to which kcoord forwards clients. With
// BrokerHasPort, it still listens on the clients' port, which kcoord is to take over. Both are false while the broker is down.
type Finding struct {
	HasMoved, BrokerHasPort bool
	// Mistake is a problem that only the operator can correct, or nil.
	Mistake error
}

// Inspect finds out where the broker listens. Moving the broker to the upstream address takes up to two edits of
// server.properties: the listener's address and its security protocol. Inspect reports a Mistake if the broker runs with one
// needed edit but not the other. It is not safe for concurrent use.
func (p *SharedPort) Inspect(ctx context.Context) (f Finding) {
	behind, hasBehind := localuser.ListeningAt(p.upstream)
	front, hasFront := localuser.ListeningAt(p.l.Listen)
	f.HasMoved = hasBehind && behind.BelongsTo(p.user) == nil
	f.BrokerHasPort = !f.HasMoved && hasFront && front.BelongsTo(p.user) == nil
	moved, unmoved := p.l.Upstream, ThroughSidecar(p.l.Upstream, p.l)
	switch name := p.l.Name; {
	case hasBehind && !f.HasMoved:
		f.Mistake = otherUserAt(p.upstream, behind.BelongsTo(p.user))
	case hasFront && front.BelongsTo(p.user) != nil && !f.HasMoved && front.BelongsTo(localuser.User{ID: os.Geteuid()}) != nil:
		f.Mistake = otherUserAt(p.l.Listen, front.BelongsTo(p.user))
	case f.HasMoved && behind.IsWildcard:
		f.Mistake = fmt.Errorf("the broker's listener %s is open to the network, so clients can bypass kcoord: "+
			"set %[1]s://%s in the line listeners of server.properties, and restart the broker", name, p.upstream)
	case f.HasMoved:
		f.Mistake = p.probe(ctx, behind, p.upstream, moved, unmoved, fmt.Errorf("the broker's listener %s has moved to %s, but still uses %s: "+
			"set %[1]s:%[4]s in the line listener.security.protocol.map of server.properties, and restart the broker", name, p.upstream, unmoved.Protocol, moved.Protocol))
	case f.BrokerHasPort:
		f.Mistake = p.probe(ctx, front, p.l.Listen, unmoved, moved, fmt.Errorf("the broker's listener %s uses %s, but is not on %s: "+
			"set %[1]s://%[3]s in the line listeners of server.properties, and restart the broker. "+
			"To undo the move instead, set %[1]s:%[4]s in listener.security.protocol.map",
			name, moved.Protocol, p.upstream, unmoved.Protocol))
	}
	return f
}

func otherUserAt(address string, cause error) error {
	return fmt.Errorf("%s: %w: stop the process that listens there, or correct sidecar.broker.user", address, cause)
}

// probe tests which security protocol the broker's socket s speaks: the expected one (right) or the other one (wrong). It returns
// the given error, mistake, if s answers only with the wrong protocol. Otherwise it returns nil.
func (p *SharedPort) probe(ctx context.Context, s localuser.Socket, address string, right, wrong config.Upstream, mistake error) error {
	if right.Protocol == wrong.Protocol {
		return nil
	}
	answers := func(u config.Upstream) bool {
		u.BrokerAddresses = []string{address}
		_, err := Probe(ctx, address, u)
		return err == nil
	}
	switch {
	case s == p.probed:
	case answers(right):
		p.probed, p.mistake = s, nil
	case answers(wrong):
		p.probed, p.mistake = s, mistake
	default: // the broker does not serve yet
		return nil
	}
	return p.mistake
}

package kafka

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/net/heldsocket"
)

// When a broker is dead, kcoord's port for it refuses connections, as the broker's own port does. Accepting and then closing them
// is not enough: franz-go looks for a new coordinator only if it cannot connect to the old one.

// followInterval is how often a port looks at the latest health check of its broker, to decide whether to refuse connections.
const followInterval = 100 * time.Millisecond

// reachedFor is how long a sidecar assumes that its broker is reachable after a test connection has succeeded. This limits the
// test connections, because the broker may log each one.
const reachedFor = 5 * time.Second

// followBroker makes a port refuse connections while its broker is dead, until the server shuts down.
func (s *Server) followBroker(p *port, socket *heldsocket.Refusable) {
	ctx, cancel := context.WithCancel(s.ctx)
	defer cancel()
	go func() { <-s.stop; cancel() }()
	for tick, hasFailed := time.Tick(followInterval), false; ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		var err error
		wasAccepting := socket.IsAccepting()
		mayTake := p.listener.MayTakePort
		if mayTake != nil {
			err = socket.Refuse(!mayTake())
		} else if p.listener.Gateway == nil {
			err = socket.Refuse(s.isFollowerWithoutBroker(ctx, p))
		} else if n := s.o.Upstream.Node(p.node); n != nil {
			err = socket.Refuse(isDead(n.Down(ctx)))
		}
		if err != nil && !hasFailed {
			s.o.Log.Error().Err(err).Stringer("port", socket.Addr()).Msg("a broker's port cannot be opened again: stop the process that uses the port; kcoord keeps trying")
		}
		hasFailed = err != nil
		switch isAccepting := socket.IsAccepting(); {
		case isAccepting == wasAccepting, s.isDraining():
		case mayTake != nil && isAccepting:
			s.o.Log.Info().Stringer("port", socket.Addr()).Msg("the broker listens on loopback, so kcoord has taken its port")
		case mayTake != nil:
			s.o.Log.Info().Stringer("port", socket.Addr()).Msg("the broker has left its socket on loopback, so kcoord has released its port")
		case wasAccepting:
			s.o.Log.Info().Stringer("port", socket.Addr()).Msg("a port refuses connections until its broker is back")
		}
	}
}

// mayRefuse reports whether a port may refuse connections while its broker is dead. Two kinds of ports stay open, because clients
// still need them to reach the coordinator: a gateway's own port, and the port of a sidecar without a quorum. The exception is a
// sidecar that shares its port with its broker. It must free the port, because the broker may need the port at its next start.
func (s *Server) mayRefuse(p *port) bool {
	if p.listener.Gateway != nil {
		return p.node >= 0
	}
	return s.o.Quorum != nil || p.listener.MayTakePort != nil
}

// isFollowerWithoutBroker reports whether this sidecar is a follower that cannot reach its broker. Its port must then refuse
// connections. A failed metadata refresh is not enough evidence: the broker may be back by now, and kcoord's account may use
// another listener than clients do. So the function also tries to connect as a client would.
func (s *Server) isFollowerWithoutBroker(ctx context.Context, p *port) bool {
	isFollower := func() bool { return s.o.Quorum.Role().Node == nil }
	if !isFollower() || !isDialError(s.o.Upstream.Down()) || time.Since(p.reachedAt) < reachedFor {
		return false
	}
	nc, err := s.dialFor(ctx, p, p.node, nil)
	if isDialError(err) {
		return isFollower() // check again, because the dial may have taken seconds
	}
	p.reachedAt = time.Now()
	if err == nil {
		nc.Close()
	}
	return false
}

func isDialError(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

// isDead reports whether kcoord's port for a broker must refuse connections. The argument down is the error of the broker's
// health check. The port stays open if the broker is only slow or refuses only kcoord's account, because clients may still
// succeed. It also stays open if another broker now has the broker's address, because clients must connect to learn of that
// change.
func isDead(down error) bool {
	_, isLogin := errors.AsType[*upstream.LoginError](down)
	op, ok := errors.AsType[*net.OpError](down)
	isSlow := ok && op.Op == "read" && op.Timeout()
	return down != nil && !isSlow && !isLogin && !errors.Is(down, upstream.ErrOtherBroker)
}

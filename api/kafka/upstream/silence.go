package upstream

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/api/internal/liveness"
)

// closeWhenSilent replaces the dial functions with ones whose connections end if the broker's host stops answering.
func (o *Options) closeWhenSilent() {
	dial, dialTo, addr := o.Dial, o.DialTo, o.Addr
	silences := &silenceLog{log: o.Log, loggedAt: map[string]time.Time{}}
	watch := func(nc net.Conn, broker string) net.Conn {
		if socket, isSocket := nc.(*net.TCPConn); isSocket {
			return liveness.CloseWhenSilent(socket, func() { silences.report(broker) })
		}
		return nc
	}
	o.Dial = func(ctx context.Context) (net.Conn, error) {
		nc, err := dial(ctx)
		if err != nil {
			return nil, err
		}
		return watch(nc, addr), nil
	}
	o.DialTo = func(ctx context.Context, to string) (net.Conn, error) {
		nc, err := dialTo(ctx, to)
		if err != nil {
			return nil, err
		}
		return watch(nc, to), nil
	}
}

// silenceLog logs one line for the many connections to a broker that end together.
type silenceLog struct {
	log zerolog.Logger

	mu       sync.Mutex
	loggedAt map[string]time.Time // by address
}

func (s *silenceLog) report(broker string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.loggedAt[broker]) >= time.Minute {
		s.loggedAt[broker] = time.Now()
		s.log.Warn().Str("broker", broker).Msg("closing the connections on which the broker's host acknowledges nothing: check that host and the network")
	}
}

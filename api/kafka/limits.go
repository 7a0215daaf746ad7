package kafka

import (
	"math"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/internal/model/clients"
)

// Limits can change while the server runs. A limit of zero stands for Kafka's default. A negative number of
// connections allows none.
type Limits struct {
	MaxRequestBytes     int           // socket.request.max.bytes
	MaxConnections      int           // max.connections
	MaxConnectionsPerIP int           // max.connections.per.ip
	MaxIdle             time.Duration // connections.max.idle.ms; negative: no limit
	BrokerMaxIdle       time.Duration // the lowest connections.max.idle.ms of the brokers; 0: unknown

	MaxConnectionsOfIP       map[netip.Addr]int // max.connections.per.ip.overrides; here 0 allows none
	MaxConnectionsOfListener map[string]int     // listener.name.NAME.max.connections, by Listener.Name; here 0 allows none

	AuthenticationTimeout time.Duration // authentication.timeout.ms
	MaxSASLBytes          int           // sasl.server.max.receive.size
	AllowFor, DenyFor     time.Duration // how long the broker's decisions are cached; 0: not at all

	OldClients clients.Policy
}

func (l *Limits) defaults() {
	if l.MaxRequestBytes <= 0 {
		l.MaxRequestBytes = 100 << 20
	}
	if l.MaxConnections == 0 {
		l.MaxConnections = 1<<31 - 1
	}
	if l.MaxConnectionsPerIP == 0 {
		l.MaxConnectionsPerIP = 1<<31 - 1
	}
	if l.AuthenticationTimeout <= 0 {
		l.AuthenticationTimeout = 10 * time.Second
	}
	if l.MaxSASLBytes <= 0 {
		l.MaxSASLBytes = 512 << 10
	}
	if l.MaxIdle == 0 {
		l.MaxIdle = 10 * time.Minute
	} else if l.MaxIdle < 0 {
		l.MaxIdle = math.MaxInt64
	}
}

// ofAddress returns how many connections a client's address may have.
func (l *Limits) ofAddress(remote string) int {
	at, _ := netip.ParseAddrPort(remote) // an address that is not an IP address gets the default limit
	if n, ok := l.MaxConnectionsOfIP[at.Addr().Unmap().WithZone("")]; ok {
		return n
	}
	return l.MaxConnectionsPerIP
}

// Limit changes the limits. An open connection may use the old limits for one more request. Open connections are not
// closed, even if there are too many of them now.
func (s *Server) Limit(l Limits) {
	l.defaults()
	if old := s.limits.Swap(&l); old == nil || old.MaxIdle != l.MaxIdle {
		s.sweeps.Reset(l.sweepInterval())
	}
}

// sweepInterval returns how often idle connections are closed.
func (l *Limits) sweepInterval() time.Duration {
	return min(max(l.MaxIdle/8, 10*time.Millisecond), 15*time.Second)
}

// openSockets limits the number of open sockets. Otherwise a flood of connections could use up the limit of open files,
// and the process would exit because the log could not open its files.
type openSockets struct {
	open atomic.Int64
	max  int64 // 0: no limit
}

func (s *openSockets) take() bool {
	if n := s.open.Add(1); s.max > 0 && n > s.max {
		s.give()
		return false
	}
	return true
}

func (s *openSockets) give() { s.open.Add(-1) }

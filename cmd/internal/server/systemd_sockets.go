package server

import (
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/coreos/go-systemd/v22/activation"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/heldsocket"
)

// adoptSockets takes the listening sockets that systemd has passed (see sd_listen_fds(3)).
func adoptSockets(c config.Config) error {
	sockets, err := heldsocket.Adopt(activation.Files(true))
	if err != nil {
		return usererror.Errorf("kcoord cannot use a socket from systemd: %w: use only ListenStream=HOST:PORT in the socket unit", err)
	}
	return checkSockets(c, sockets)
}

// checkSockets returns an error if systemd has passed a socket that kcoord would not serve, because clients of that socket would
// wait forever.
func checkSockets(c config.Config, sockets []*net.TCPAddr) error {
	addresses := []string{c.Admin, c.HTTP}
	for _, l := range c.Listeners {
		addresses = append(addresses, l.Listen)
		for _, port := range l.GatewayListen.Nodes {
			addresses = append(addresses, port.String())
		}
	}
	for _, socket := range sockets {
		if heldsocket.Matches(socket, c.Quorum.Listen) {
			return usererror.Errorf("systemd holds the quorum port %s, which would hide a stopped node from the others: remove it from the socket unit", socket)
		}
		if c.TakesPort && slices.ContainsFunc(c.Listeners, func(l config.Listener) bool { return heldsocket.Matches(socket, l.Listen) }) {
			return usererror.Errorf("systemd holds the port %s, which the broker may need because of sidecar.takes.port: remove it from the socket unit", socket)
		}
		i := slices.IndexFunc(addresses, func(address string) bool { return heldsocket.Matches(socket, address) })
		if i >= 0 {
			addresses = slices.Delete(addresses, i, i+1) // a listener uses only one socket
		} else if !mayBeBrokerPort(c, socket) {
			return usererror.Errorf("systemd holds a socket on %s, but kcoord has no listener for it: use the same address in kcoord's settings and in ListenStream= of the socket unit", socket)
		}
	}
	return nil
}

// mayBeBrokerPort reports whether a socket could become the gateway's port for some broker. That is so if the wildcard entry (*)
// of gateway.listen maps some node id to the socket's address.
func mayBeBrokerPort(c config.Config, socket *net.TCPAddr) bool {
	return slices.ContainsFunc(c.Listeners, func(l config.Listener) bool {
		rest := l.GatewayListen.Rest
		return rest != nil && socket.Port >= rest.Port && heldsocket.Matches(socket, net.JoinHostPort(rest.Host, strconv.Itoa(socket.Port)))
	})
}

// refuseUnknownBrokers handles the gateway ports that systemd has opened for brokers that kcoord does not know. It makes each of
// them refuse connections until its broker appears. It first waits for the list of brokers. Otherwise it would also refuse the
// clients of live brokers, who have been waiting while kcoord restarted.
func (s *server) refuseUnknownBrokers(ctx context.Context) {
	select {
	case <-s.upstream.Ready():
	case <-time.After(upstreamTimeout):
	case <-ctx.Done():
		return
	}
	if err := heldsocket.RefuseUnused(); err != nil {
		s.log.Warn().Err(err).Msg("clients wait at the port of an unknown broker: restart kcoord")
	}
}

package server

import (
	"cmp"
	"context"
	"crypto/x509"
	"net"
	"slices"

	"github.com/kcoord/kcoord/api/kafka"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/heldsocket"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// clientListener is an open listener for Kafka clients.
type clientListener struct {
	kafka.Listener
	config config.Listener
	socket *heldsocket.Refusable
	shared *sharedPort // nil without sidecar.takes.port

	brokers     *upstream.Broker // knows the brokers' addresses for this listener
	upstreamTLS *ssl.Stores      // nil: connections to the brokers are not encrypted
	issuer      *ssl.Issuer      // nil: the brokers get no client certificates
}

// openClientListener opens a listener's ports and reads its certificates.
func (s *server) openClientListener(c config.Listener) (err error) {
	l := &clientListener{config: c}
	l.Listener = kafka.Listener{Name: c.Name, SASL: c.Protocol.HasSASL(), Authorize: s.config.Authorize, AuthorizeIfNeeded: s.config.AuthorizesIfNeeded(), Dial: l.dial}
	if s.isSidecar() {
		l.IsForReplication = func() bool { return l.Name == s.replicationName() }
	}
	s.clientListeners = append(s.clientListeners, l)
	setting := "--listen"
	if !s.config.IsDefault("listeners") {
		setting = "the setting listeners"
	}
	if s.config.TakesPort {
		err = l.sharePort()
	} else {
		err = l.openPort(setting)
	}
	if err != nil {
		return err
	}
	s.onClose(func(context.Context) error { _ = l.socket.Close(); return nil }) // needed if the start fails before the listener is served
	l.Advertised = cmp.Or(c.Advertise, namedAddress(c.Listen, l.socket.Addr()))
	if !c.GatewayListen.Empty() {
		if l.Gateway, err = proxy.OpenGateway(gatewayPorts(c.GatewayListen), gatewayPorts(c.GatewayAdvertise), s.log); err != nil {
			return usererror.Mark(err)
		}
		s.onClose(func(context.Context) error { l.Gateway.Close(); return nil })
	}
	return s.openCertificates(l)
}

func (l *clientListener) openPort(setting string) error {
	socket, err := listen(l.config.Listen, setting)
	if err == nil {
		l.socket = heldsocket.NewRefusable(socket)
	}
	return err
}

// namedAddress returns a listener's host name with the port of its socket, or "" if the listener has no host name.
// Clients need the name, because they compare it with the certificate.
func namedAddress(listen string, socket net.Addr) string {
	host, _, _ := net.SplitHostPort(listen)
	if host == "" || net.ParseIP(host) != nil {
		return ""
	}
	_, port, _ := net.SplitHostPort(socket.String())
	return net.JoinHostPort(host, port)
}

func (s *server) openCertificates(l *clientListener) (err error) {
	c, up := l.config, l.config.Upstream
	if l.shared != nil && len(s.config.Listeners) > 1 { // each listener follows its own settings of the broker, so it must not share its stores
		c.SSL.Prefix = c.Prefix()
	}
	if c.Protocol.HasTLS() {
		if l.TLS, err = s.openStores(c.SSL); err != nil {
			return err
		}
	}
	if !up.Protocol.HasTLS() {
		return nil
	}
	if l.upstreamTLS, err = s.openStores(up.SSL); err != nil || !up.Issuer.HasKeystore() {
		return err
	}
	l.issuer, err = s.openIssuer(up)
	return err
}

func gatewayPorts(setting config.Ports) proxy.Ports {
	p := proxy.Ports{Nodes: make(map[int32]proxy.Address, len(setting.Nodes))}
	for id, at := range setting.Nodes {
		p.Nodes[id] = proxy.Address(at)
	}
	if setting.Rest != nil {
		rest := proxy.Address(*setting.Rest)
		p.Rest = &rest
	}
	return p
}

// address returns where clients find the listener.
func (l *clientListener) address() string { return cmp.Or(l.Advertised, l.socket.Addr().String()) }

// findBrokers sets up the connection through which a listener learns its brokers' addresses. Metadata contains only the addresses
// of the broker listener that was asked. So a gateway logs in at each broker listener that it stands in front of.
func (s *server) findBrokers(l *clientListener) error {
	up := l.config.Upstream
	if l.Gateway == nil || slices.Equal(up.Servers, s.config.Account.Servers) {
		l.brokers = s.upstream
		return nil
	}
	account, err := s.openAccount(l.Name)
	if err != nil {
		return err
	}
	l.brokers = upstream.Open(upstream.Options{
		Seeds: up.Servers, Account: account, WithoutTopics: true, IsSelf: s.isSelf, Log: s.log.With().Str("listener", l.Name).Logger(),
		CheckCluster: s.upstream.CheckSameCluster,
	})
	s.onClose(func(context.Context) error { l.brokers.Close(); return nil })
	return nil
}

// dial implements kafka.Listener.Dial.
func (l *clientListener) dial(ctx context.Context, node int32, client *x509.Certificate) (net.Conn, error) {
	if servers := l.config.Upstream.Servers; l.Gateway == nil && len(servers) > 0 {
		return l.brokers.DialClientAt(ctx, servers[0], l.handshakeAs(client))
	}
	return l.brokers.DialClient(ctx, node, l.handshakeAs(client))
}

// handshakeAs returns the TLS handshake for a client's connection to the broker. It never presents kcoord's own
// certificate, because the client would get kcoord's rights.
func (l *clientListener) handshakeAs(client *x509.Certificate) upstream.Handshake {
	if l.upstreamTLS == nil {
		return nil
	}
	return func(ctx context.Context, nc net.Conn, addr string) (net.Conn, error) {
		if l.shared != nil {
			addr = l.address() // the broker listens on loopback, but its certificate names the clients' address
		}
		if client == nil || l.issuer == nil {
			return l.upstreamTLS.ConnectAs(ctx, nc, addr, nil)
		}
		issued, err := l.issuer.Issue(client)
		if err != nil {
			return nil, err
		}
		return l.upstreamTLS.ConnectAs(ctx, nc, addr, issued)
	}
}

// isGateway reports whether kcoord has a port for each broker. This is the same for all listeners.
func (s *server) isGateway() bool { return !s.config.GatewayListen.Empty() }

// seeBrokers opens the gateway's ports for new brokers.
func (s *server) seeBrokers(ids []int32) {
	for _, l := range s.clientListeners {
		l.Gateway.See(ids)
	}
}

// isSelf reports whether a connection to a broker ends at one of kcoord's own listeners.
func (s *server) isSelf(nc net.Conn) bool {
	leadsTo := func(l net.Addr) bool { return upstream.LeadsTo(nc, l) }
	return slices.ContainsFunc(s.clientListeners, func(l *clientListener) bool {
		return l.hasPort() && leadsTo(l.socket.Addr()) || l.Gateway != nil && slices.ContainsFunc(l.Gateway.Addrs(), leadsTo)
	})
}

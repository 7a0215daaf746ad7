package server

import (
	"context"
	"net"
	"slices"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/config"
	"github.com/kcoord/kcoord/internal/usererror"
)

// openGateway opens a port for each broker in gateway.listen. Without that setting kcoord is a sidecar.
func (s *server) openGateway() error {
	if s.config.GatewayListen.Empty() {
		return nil
	}
	g, err := proxy.OpenGateway(gatewayPorts(s.config.GatewayListen), gatewayPorts(s.config.GatewayAdvertise), s.log)
	if err != nil {
		return usererror.Mark(err)
	}
	s.gateway = g
	s.onClose(func(context.Context) error { g.Close(); return nil }) // needed if the start fails before the gateway is served
	return nil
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

// isSelf returns a function that reports whether a connection to a broker ends at one of kcoord's own listeners.
func (s *server) isSelf(listener net.Addr) func(net.Conn) bool {
	return func(nc net.Conn) bool {
		leadsTo := func(l net.Addr) bool { return upstream.LeadsTo(nc, l) }
		return leadsTo(listener) || s.gateway != nil && slices.ContainsFunc(s.gateway.Addrs(), leadsTo)
	}
}

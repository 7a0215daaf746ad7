package proxy

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/internal/net/heldsocket"
)

// Address is a host and a port.
type Address struct {
	Host string
	Port int
}

func (a Address) String() string { return net.JoinHostPort(a.Host, strconv.Itoa(a.Port)) }

// Ports assigns an address to each broker.
type Ports struct {
	Nodes map[int32]Address // by node id
	Rest  *Address          // the base address for all other brokers: a broker's node id is added to its port
}

func (p Ports) address(id int32) (Address, bool) {
	if a, ok := p.Nodes[id]; ok {
		return a, true
	}
	if p.Rest == nil || id < 0 || int(id) > 65535-p.Rest.Port {
		return Address{}, false
	}
	return Address{p.Rest.Host, p.Rest.Port + int(id)}, true
}

// Gateway has a port for each broker of a cluster. Clients get the addresses of these ports instead of the brokers'
// addresses. A broker without a port is hidden from clients. If clients connected to it directly, they would find its
// own coordinator, which does not know the offsets that are committed here.
type Gateway struct {
	listen, advertise Ports
	log               zerolog.Logger
	ports             sync.Map // int32 → *Port; a nil *Port: the broker has none
	routes            atomic.Pointer[map[int32]Address]
	latestRoutes      sync.Map // the latest route of each broker that has ever had one, by id

	mu    sync.Mutex // held while a port is opened
	serve func(*Port)
}

// Port is the port of one broker.
type Port struct {
	Node       int32
	Listener   net.Listener
	advertised Address // if its host is empty, clients get the host that they have connected to
}

func (p *Port) socket() *heldsocket.Refusable { return p.Listener.(*heldsocket.Refusable) }

// Refuse makes the port refuse new connections, or accept them again. Open connections are not affected.
func (p *Port) Refuse(refuses bool) error { return p.socket().Refuse(refuses) }

// OpenGateway opens the ports of the brokers that the setting gateway.listen names. The ports of other brokers are
// opened when the gateway first sees them.
func OpenGateway(listen, advertise Ports, log zerolog.Logger) (*Gateway, error) {
	g := &Gateway{listen: listen, advertise: advertise, log: log}
	for id := range listen.Nodes {
		if _, err := g.open(id); err != nil {
			g.Close()
			return nil, fmt.Errorf("gateway.listen, broker %d: %w", id, err)
		}
	}
	return g, nil
}

// Close closes all ports. A server that serves the gateway closes them itself.
func (g *Gateway) Close() {
	g.each(func(p *Port) { p.Listener.Close() })
}

func (g *Gateway) each(visit func(*Port)) {
	g.ports.Range(func(_, p any) bool {
		if p := p.(*Port); p != nil {
			visit(p)
		}
		return true
	})
}

// Addr returns the address that a broker's port listens on, or nil if the broker has no port.
func (g *Gateway) Addr(id int32) net.Addr {
	if p := g.port(id); p != nil {
		return p.Listener.Addr()
	}
	return nil
}

// Addrs returns the addresses that all ports listen on.
func (g *Gateway) Addrs() (all []net.Addr) {
	g.each(func(p *Port) { all = append(all, p.Listener.Addr()) })
	return all
}

// See opens the ports of new brokers. If a broker gets no port, See logs this once, and tries again in later calls.
func (g *Gateway) See(ids []int32) {
	for _, id := range ids {
		g.openNew(id)
	}
}

// Hidden returns the brokers that clients do not see because they have no port.
func (g *Gateway) Hidden(ids []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), g.HasPort)
}

// HasPort reports whether a broker has a port.
func (g *Gateway) HasPort(id int32) bool { return g.port(id) != nil }

// port returns a broker's port, or nil if the broker has none. For a new broker, it first tries to open a port.
func (g *Gateway) port(id int32) *Port {
	if p, ok := g.ports.Load(id); ok {
		return p.(*Port)
	}
	return g.openNew(id)
}

// openNew opens the port of a broker that was not known at the start. It logs only the first failure.
func (g *Gateway) openNew(id int32) *Port {
	g.mu.Lock()
	defer g.mu.Unlock()
	old, tried := g.ports.Load(id)
	if tried && old.(*Port) != nil {
		return old.(*Port)
	}
	if _, ok := g.listen.address(id); !ok {
		if !tried {
			g.log.Warn().Int32("node", id).Msgf("broker %d is hidden from clients because it has no port: add %d=HOST:PORT to gateway.listen", id, id)
		}
		g.ports.Store(id, (*Port)(nil))
		return nil
	}
	p, err := g.open(id)
	if err != nil {
		if !tried {
			g.log.Error().Err(err).Int32("node", id).Msgf("broker %d is hidden from clients until its port can be opened: stop the process that uses the port, or choose another one in gateway.listen", id)
		}
		g.ports.Store(id, (*Port)(nil))
		return nil
	}
	if g.serve != nil {
		g.serve(p)
	}
	return p
}

func (g *Gateway) open(id int32) (*Port, error) {
	listen, _ := g.listen.address(id)
	l, err := heldsocket.Listen(listen.String())
	if err != nil {
		return nil, err
	}
	p := &Port{Node: id, Listener: heldsocket.NewRefusable(l)}
	var ok bool
	if p.advertised, ok = g.advertise.address(id); !ok {
		p.advertised = Address{listen.Host, l.Addr().(*net.TCPAddr).Port}
		if ip := net.ParseIP(listen.Host); listen.Host == "" || ip != nil && ip.IsUnspecified() {
			p.advertised.Host = ""
		}
	}
	g.ports.Store(id, p)
	g.log.Info().Int32("node", id).Str("listen", l.Addr().String()).Str("advertised", p.advertised.String()).Msg("gateway port")
	return p, nil
}

// Address returns the address where a client finds a broker. The argument host is the host that the client has
// connected to.
func (g *Gateway) Address(id int32, host string) (Address, bool) {
	p := g.port(id)
	if p == nil {
		return Address{}, false
	}
	if routes := g.routes.Load(); routes != nil {
		if a, ok := (*routes)[id]; ok {
			return a, true
		}
	}
	return p.address(host), true
}

func (p *Port) address(host string) Address {
	return Address{cmp.Or(p.advertised.Host, host), p.advertised.Port}
}

// Advertised returns the addresses of this gateway's ports, by broker id. It leaves out ports that refuse connections. If a port
// listens on all interfaces, its address uses the argument host.
func (g *Gateway) Advertised(host string) map[int32]Address {
	all := map[int32]Address{}
	g.each(func(p *Port) {
		if p.socket().IsAccepting() {
			all[p.Node] = p.address(host)
		}
	})
	return all
}

// Route makes the method Address return the addresses in byBroker, which may belong to other gateways. Brokers that are not in
// byBroker keep this gateway's ports.
func (g *Gateway) Route(byBroker map[int32]Address) {
	for id, at := range byBroker {
		if latest, ok := g.latestRoutes.Load(id); !ok {
			g.latestRoutes.Store(id, route{address: at})
		} else if latest.(route).address != at {
			g.latestRoutes.Store(id, route{at, time.Now()})
		}
	}
	g.routes.Store(&byBroker)
}

type route struct {
	address Address
	movedAt time.Time
}

// MovedAt returns when Route has last changed a broker's address, or the zero time if it never has.
func (g *Gateway) MovedAt(id int32) time.Time {
	latest, _ := g.latestRoutes.Load(id)
	r, _ := latest.(route)
	return r.movedAt
}

// Serve passes all ports to the function serve: the open ports now, and each new port when it is opened.
func (g *Gateway) Serve(serve func(*Port)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.serve = serve
	g.each(serve)
}

package config

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Ports contains an address for each broker of a cluster.
type Ports struct {
	Nodes map[int32]Address // addresses by node id
	Rest  *Address          // address for all brokers that are not in Nodes; the node id is added to its port
}

// Address is a host with a port.
type Address struct {
	Host string
	Port int
}

func (p Address) String() string { return net.JoinHostPort(p.Host, strconv.Itoa(p.Port)) }

// Empty reports whether no broker has an address.
func (p Ports) Empty() bool { return len(p.Nodes) == 0 && p.Rest == nil }

// ports returns a key for a list of ID=HOST:PORT. The ID * stands for all other brokers.
func ports(name string, field func(*Config) *Ports, doc string) Key {
	return Key{
		Name: name, Allowed: "a comma-separated list of ID=HOST:PORT, or empty; one ID can be *", Doc: doc, form: addressList,
		parse: func(c *Config, s string) error {
			p, err := parsePorts(s)
			if err != nil {
				return err
			}
			*field(c) = p
			return nil
		},
	}
}

func parsePorts(s string) (Ports, error) {
	p := Ports{Nodes: map[int32]Address{}}
	if s == "" {
		return p, nil
	}
	used := map[Address]bool{}
	for entry := range strings.SplitSeq(s, ",") {
		id, text, ok := strings.Cut(strings.TrimSpace(entry), "=")
		if !ok {
			return p, errValue
		}
		address, err := parseAddress(text)
		if err != nil || address.Port != 0 && used[address] {
			return p, errValue
		}
		used[address] = true
		if id == "*" && p.Rest == nil {
			p.Rest = &address
			continue
		}
		n, err := strconv.ParseInt(id, 10, 32)
		if _, twice := p.Nodes[int32(n)]; err != nil || n < 0 || twice {
			return p, errValue
		}
		p.Nodes[int32(n)] = address
	}
	return p, nil
}

func parseAddress(s string) (Address, error) {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		return Address{}, errValue
	}
	n, err := strconv.Atoi(port)
	if err != nil || n < 0 || n > 65535 {
		return Address{}, errValue
	}
	return Address{host, n}, nil
}

var scheme = regexp.MustCompile(`^[\w.%-]*://`)

// WithoutScheme removes a prefix such as SASL_SSL:// from a broker's address. Kafka's clients ignore it too.
func WithoutScheme(address string) string { return scheme.ReplaceAllString(address, "") }

// upstream defines the setting that lists the addresses of brokers.
func upstream(doc string) Key {
	return Key{
		Name: "upstream.bootstrap.servers", Allowed: "a comma-separated list of HOST:PORT, or empty", Doc: doc, form: addressList,
		parse: func(c *Config, s string) error {
			c.Upstreams = nil
			for _, one := range split(strings.TrimSuffix(s, ","), ",") {
				address, err := parseAddress(WithoutScheme(one))
				if err != nil {
					return err
				}
				c.Upstreams = append(c.Upstreams, address.String())
			}
			c.Upstream, c.Account.Servers = strings.Join(c.Upstreams, ","), c.Upstreams
			return nil
		},
	}
}

// keyOf returns the name of a listener's key for errors.
func (c *Config) keyOf(l Listener, key string) string {
	if len(c.Listeners) == 1 {
		return key
	}
	return l.Prefix() + key
}

// nameOf returns the name of a listener for errors.
func (c *Config) nameOf(l Listener) string {
	if c.listeners == nil {
		return "listen"
	}
	return "listener " + l.Name
}

// checkUpstreams checks that the addresses of the brokers fit a sidecar or a gateway.
func (c *Config) checkUpstreams() error {
	isGateway := slices.ContainsFunc(c.Listeners, func(l Listener) bool { return !l.GatewayListen.Empty() })
	for _, l := range c.Listeners {
		isUpstreamOf := func(other Listener) bool { return slices.Contains(other.Upstream.Servers, l.Listen) }
		switch {
		case slices.Contains(c.Upstreams, l.Listen), slices.ContainsFunc(c.Listeners, isUpstreamOf):
			return fmt.Errorf("config: %s and upstream are both %s, but upstream must be the broker's address: choose another port with %[1]s", c.nameOf(l), l.Listen)
		case c.Upstreams != nil && l.Upstream.Servers == nil:
			return fmt.Errorf("config: %supstream is empty: set it to the broker's address, or remove it", l.Prefix())
		case isGateway && l.GatewayListen.Empty():
			return fmt.Errorf("config: each listener of a gateway needs its own ports for the brokers: set %s", c.keyOf(l, "gateway.listen"))
		case !isGateway && !l.GatewayAdvertise.Empty():
			return fmt.Errorf("config: gateway.advertise has no effect without gateway.listen: set gateway.listen too")
		case !isGateway && max(len(c.Upstreams), len(l.Upstream.Servers)) > 1:
			return fmt.Errorf("config: upstream names several brokers, but a sidecar has only one: set gateway.listen to run a gateway")
		}
	}
	return nil
}

// checkPorts checks that no port is used twice.
func (c *Config) checkPorts() error {
	var used, advertised []namedAddress
	use := func(name, address string) {
		if at, err := parseAddress(address); err == nil {
			used = append(used, namedAddress{name, at})
		}
	}
	for _, l := range c.Listeners {
		use(c.nameOf(l), l.Listen)
	}
	if c.setting("admin").precedence > 0 { // check the admin port only if it is set: if the default one is taken, `kcoord serve` and `kcoord dev` start without it
		use("admin", c.Admin)
	}
	use("http", c.HTTP)
	use("quorum.listen", c.Quorum.Listen)
	for i, a := range used {
		for _, b := range used[i+1:] {
			if a.overlaps(b.Address) {
				return fmt.Errorf("config: %s and %s both use port %d: choose another port for one of them", a.name, b.name, a.Port)
			}
		}
	}
	for _, l := range c.Listeners {
		err := cmp.Or(l.GatewayListen.reserve(c.keyOf(l, "gateway.listen"), &used), l.GatewayAdvertise.reserve(c.keyOf(l, "gateway.advertise"), &advertised))
		if err != nil {
			return err
		}
	}
	return nil
}

// reservedIDs is the number of node ids, starting with 0, for which kcoord reserves the ports of an entry *=HOST:PORT. Such an
// entry gives each broker PORT plus its node id. A broker with a higher id gets its port only if nothing else uses that port.
const reservedIDs = 100

// namedAddress is an address with the setting or broker that uses it.
type namedAddress struct {
	name string
	Address
}

// reserve adds the addresses of the brokers to the used ones. It fails if an address is already in use.
func (p Ports) reserve(setting string, used *[]namedAddress) error {
	ids := slices.Sorted(maps.Keys(p.Nodes))
	for id := int32(0); p.Rest != nil && p.Rest.Port != 0 && id < reservedIDs; id++ {
		if _, named := p.Nodes[id]; !named {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		at, named := p.Nodes[id]
		if !named {
			at = Address{p.Rest.Host, p.Rest.Port + int(id)}
		}
		for _, other := range *used {
			if at.overlaps(other.Address) {
				return fmt.Errorf("config: %s gives broker %d the address %s, but %s uses that port: choose another port for one of them", setting, id, at, other.name)
			}
		}
		*used = append(*used, namedAddress{fmt.Sprintf("broker %d", id), at})
	}
	return nil
}

// overlaps reports whether two listeners would conflict. Port 0 chooses a free port and never conflicts.
func (p Address) overlaps(other Address) bool {
	return p.Port != 0 && p.Port == other.Port && (p.Host == other.Host || isWildcard(p.Host) || isWildcard(other.Host))
}

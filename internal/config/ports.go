package config

import (
	"fmt"
	"maps"
	"net"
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
		Name: name, Allowed: "a comma-separated list of ID=HOST:PORT, or empty; one ID can be *", Doc: doc,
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

// upstream returns the key for the addresses of brokers.
func upstream(doc string) Key {
	return Key{
		Name: "upstream", Allowed: "a comma-separated list of HOST:PORT, or empty", Doc: doc,
		parse: func(c *Config, s string) error {
			c.Upstream, c.Upstreams = s, nil
			if s == "" {
				return nil
			}
			for one := range strings.SplitSeq(s, ",") {
				address, err := parseAddress(strings.TrimSpace(one))
				if err != nil {
					return err
				}
				c.Upstreams = append(c.Upstreams, address.String())
			}
			return nil
		},
	}
}

// checkAddresses checks that the settings with addresses do not contradict each other.
func (c *Config) checkAddresses() error {
	if slices.Contains(c.Upstreams, c.Listen) {
		return fmt.Errorf("config: listen and upstream are both %s, but upstream must be the broker's address: choose another port with listen", c.Listen)
	}
	if c.GatewayListen.Empty() {
		if !c.GatewayAdvertise.Empty() {
			return fmt.Errorf("config: gateway.advertise has no effect without gateway.listen: set gateway.listen too")
		}
		if len(c.Upstreams) > 1 {
			return fmt.Errorf("config: upstream names several brokers, but a sidecar has only one: set gateway.listen to run a gateway")
		}
		return nil
	}
	var used []namedAddress
	for _, one := range []struct{ setting, address string }{{"listen", c.Listen}, {"admin", c.Admin}, {"http", c.HTTP}, {"quorum.listen", c.Quorum.Listen}} {
		if at, err := parseAddress(one.address); err == nil {
			used = append(used, namedAddress{one.setting, at})
		}
	}
	if err := c.GatewayListen.checkDistinct("gateway.listen", used); err != nil {
		return err
	}
	return c.GatewayAdvertise.checkDistinct("gateway.advertise", nil)
}

// reservedIDs is the number of node ids, starting with 0, for which *=HOST:PORT reserves ports. Brokers with higher ids
// also get their ports, but only if nothing else uses them.
const reservedIDs = 100

// namedAddress is an address with the setting or broker that uses it.
type namedAddress struct {
	name string
	Address
}

// checkDistinct returns an error if two brokers would get the same address, or an address that is already in use.
func (p Ports) checkDistinct(setting string, used []namedAddress) error {
	ids := slices.Sorted(maps.Keys(p.Nodes))
	for id := int32(0); p.Rest != nil && id < reservedIDs; id++ {
		if _, named := p.Nodes[id]; !named {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		at, named := p.Nodes[id]
		if !named {
			at = Address{p.Rest.Host, p.Rest.Port + int(id)}
		}
		for _, other := range used {
			if at.overlaps(other.Address) {
				return fmt.Errorf("config: %s gives broker %d the address %s, but %s uses that port: choose another port for one of them", setting, id, at, other.name)
			}
		}
		used = append(used, namedAddress{fmt.Sprintf("broker %d", id), at})
	}
	return nil
}

// overlaps reports whether two listeners would conflict. Port 0 chooses a free port and never conflicts.
func (p Address) overlaps(other Address) bool {
	return p.Port != 0 && p.Port == other.Port && (p.Host == other.Host || isWildcard(p.Host) || isWildcard(other.Host))
}

package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
)

const (
	takesPortKey  = "sidecar.takes.port"
	brokerUserKey = "sidecar.broker.user"
)

func sidecarKeys() []Key {
	return []Key{
		boolean(takesPortKey, false, func(c *Config) *bool { return &c.TakesPort },
			"Lets the sidecar listen at the address that clients already use for the broker. kcoord holds the port only while the broker listens at the listener's `upstream`, "+
				"which must be a loopback address with another port. It needs `sidecar.broker.user`."),
		text(brokerUserKey, "a user's name or number, or empty", func(c *Config) *string { return &c.BrokerUser },
			"The Linux user that the broker runs as. kcoord sends nothing to an `upstream` unless its socket on this machine belongs to that user. Empty: kcoord does not check."),
	}
}

// resolveSidecar checks and applies the settings sidecar.*.
func (c *Config) resolveSidecar() error {
	for _, key := range []string{takesPortKey, brokerUserKey} {
		if s := c.setting(key); s.properties {
			return fmt.Errorf("config: %s %s does not belong in a properties file: move it to a YAML file (--config)", s.Key, s.Source)
		}
	}
	switch {
	case !c.TakesPort && c.BrokerUser == "":
		return nil
	case c.Upstream == "" || !c.GatewayListen.Empty():
		return fmt.Errorf("config: %s and %s are only for a sidecar, which has an upstream and no gateway.listen: remove them", takesPortKey, brokerUserKey)
	case c.BrokerUser == "":
		return fmt.Errorf("config: %s needs %s: set it to the user that the broker runs as", takesPortKey, brokerUserKey)
	}
	for _, l := range c.Listeners {
		if err := c.checkTakenPort(l); c.TakesPort && err != nil {
			return err
		}
	}
	c.describeOwnBroker()
	return nil
}

// describeOwnBroker copies the settings sidecar.* to each Upstream, so that they apply to every connection that is made with an
// Upstream.
func (c *Config) describeOwnBroker() {
	addresses, upstreams := slices.Clone(c.Upstreams), []*Upstream{&c.Account}
	for i := range c.Listeners {
		addresses, upstreams = append(addresses, c.Listeners[i].Upstream.Servers...), append(upstreams, &c.Listeners[i].Upstream)
	}
	for _, u := range upstreams {
		u.BrokerUser, u.BrokerAddresses = c.BrokerUser, addresses
		if i := slices.IndexFunc(c.Listeners, func(l Listener) bool { return slices.Equal(l.Upstream.Servers, u.Servers) }); c.TakesPort && i >= 0 {
			u.Shared = new(c.Listeners[i])
			u.Shared.Upstream = Upstream{}
		}
	}
}

func (c *Config) checkTakenPort(l Listener) error {
	behind, err := netip.ParseAddrPort(l.Upstream.Servers[0])
	hasSamePort := func(other Listener) bool {
		at, _ := parseAddress(other.Listen) // it was checked before
		return at.Port == int(behind.Port())
	}
	switch at, _ := parseAddress(l.Listen); {
	case err != nil || !behind.Addr().IsLoopback() || behind.Port() == 0:
		return fmt.Errorf("config: %s is %s, but %s needs a loopback address: set it to 127.0.0.1:PORT, with a port that is free",
			c.keyOf(l, "upstream"), l.Upstream.Servers[0], takesPortKey)
	case slices.ContainsFunc(c.Listeners, hasSamePort):
		return fmt.Errorf("config: %s has port %d, which kcoord takes from the broker: choose a port that is free", c.keyOf(l, "upstream"), behind.Port())
	case slices.ContainsFunc(c.Listeners, func(other Listener) bool {
		return other.Name != l.Name && slices.Equal(other.Upstream.Servers, l.Upstream.Servers)
	}):
		return fmt.Errorf("config: two listeners have the upstream %s, but each needs its own: set %s", behind, c.keyOf(l, "upstream"))
	case at.Port == 0 || !isReachable(cmp.Or(l.Advertise, l.Listen)):
		return fmt.Errorf("config: %s needs the addresses of the broker's listener %s: copy them from the broker's listeners and advertised.listeners", takesPortKey, l.Name)
	}
	return nil
}

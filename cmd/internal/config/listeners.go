package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/internal/net/ssl"
)

// Listener is a port for Kafka clients. It stands in front of one listener of the brokers.
type Listener struct {
	Name      string // in upper case
	Listen    string
	Advertise string // if empty, it is Listen
	Protocol  Protocol
	SSL       ssl.Settings
	Upstream  Upstream

	MaxConnections int // applies in addition to Config.MaxConnections

	GatewayListen, GatewayAdvertise Ports
}

// HidesTLS reports whether the listener has TLS and forwards without it. The broker then cannot check clients' certificates.
func (l Listener) HidesTLS() bool { return l.Protocol.HasTLS() && !l.Upstream.Protocol.HasTLS() }

const listenerPrefix = "listener.name."

var listenerName = regexp.MustCompile(`^[\w-]+$`)

// nameInKey returns a listener's name as it appears in keys. It treats all separators alike, because environment variables cannot
// distinguish them.
func nameInKey(name string) string {
	return strings.ToLower(strings.NewReplacer(".", "_", "-", "_").Replace(name))
}

// Prefix returns the beginning of the keys that apply only to this listener.
func (l Listener) Prefix() string { return listenerPrefix + nameInKey(l.Name) + "." }

// findKey returns the definition of a key, or nil. It also returns the key's canonical spelling.
func findKey(name string) (k *Key, canonical string) {
	if name == "upstream" {
		name = "upstream.bootstrap.servers"
	}
	rest, isForListener := strings.CutPrefix(name, listenerPrefix)
	if !isForListener || len(name) > maxKeyBytes {
		return byName[name], name
	}
	for i, r := range rest { // any dot may end the listener's name: a name such as SASL_SSL becomes sasl.ssl when it is read from a variable
		if r != '.' || strings.HasPrefix(rest[i+1:], listenerPrefix) { // skip a second listenerPrefix, because the recursion could take exponential time
			continue
		}
		if k, _ := findKey(rest[i+1:]); k != nil && k.isPerListener() {
			return k, Listener{Name: rest[:i]}.Prefix() + k.Name
		}
	}
	return nil, name
}

func (k *Key) isPerListener() bool {
	first, _, _ := strings.Cut(k.Name, ".")
	return first == "ssl" || first == "upstream" || first == "gateway" || k.Name == "max.connections"
}

// keysOfListeners returns the sorted keys that are set for single listeners.
func keysOfListeners(settings map[string]Setting) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(settings)), func(key string) bool { return !strings.HasPrefix(key, listenerPrefix) })
}

func listenerKeys() []Key {
	return []Key{
		endpoints("listeners", func(c *Config) *[]namedAddress { return &c.listeners },
			"The ports for Kafka clients, such as `SASL_SSL://0.0.0.0:9093`. Empty: one listener on `listen`, whose name and protocol are `upstream.security.protocol`. "+
				"It overrides `KCOORD_LISTEN`, which the container image sets."),
		endpoints("advertised.listeners", func(c *Config) *[]namedAddress { return &c.advertised },
			"The addresses that kcoord gives to clients, if they differ from `listeners`."),
		{
			Name: "listener.security.protocol.map", parse: parseProtocolMap,
			Allowed: "a comma-separated list of NAME:PROTOCOL, or empty; the protocols are PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL", form: plainList,
			Doc: "The protocols of listeners that are not named after their protocol.",
		},
	}
}

// endpoints defines a setting whose value is a list of NAME://HOST:PORT.
func endpoints(name string, field func(*Config) *[]namedAddress, doc string) Key {
	return Key{
		Name: name, Allowed: "a comma-separated list of NAME://HOST:PORT with different names, or empty", Doc: doc, form: addressList,
		parse: func(c *Config, s string) error {
			seen := map[string]bool{}
			for _, entry := range split(s, ",") {
				name, address, _ := strings.Cut(entry, "://")
				at, err := parseAddress(address)
				if err != nil || !listenerName.MatchString(name) || seen[nameInKey(name)] {
					return errValue
				}
				seen[nameInKey(name)] = true
				*field(c) = append(*field(c), namedAddress{strings.ToUpper(name), at})
			}
			return nil
		},
	}
}

func parseProtocolMap(c *Config, s string) error {
	c.protocolOf = map[string]Protocol{}
	for _, entry := range split(strings.ToUpper(s), ",") {
		pair := split(entry, ":")
		if len(pair) != 2 || !slices.Contains(protocols, Protocol(pair[1])) || c.protocolOf[pair[0]] != "" {
			return errValue
		}
		c.protocolOf[pair[0]] = Protocol(pair[1])
	}
	return nil
}

// resolveListeners fills c.Listeners, after all keys without a listener's prefix were applied.
func (c *Config) resolveListeners() error {
	if err := c.resolveAddresses(); err != nil {
		return err
	}
	for _, key := range keysOfListeners(c.settings) {
		if !slices.ContainsFunc(c.Listeners, func(l Listener) bool { return strings.HasPrefix(key, l.Prefix()) }) {
			s := c.settings[key]
			return fmt.Errorf("config: %s %s names an unknown listener: correct the key, or add the listener to listeners", s.Key, s.Source)
		}
	}
	first := &c.Listeners[0]
	for i := range c.Listeners {
		l := &c.Listeners[i]
		if err := c.configure(l, l == first); err != nil {
			return err
		}
		if err := l.checkSecurity(); err != nil {
			return err
		}
		if l.Protocol == SSL && l.SSL.ChecksClients() && l.Upstream.Servers != nil && l.Upstream.Protocol == Plaintext {
			c.Warnings = append(c.Warnings, fmt.Sprintf("the broker sees all clients of listener %s as %s, because its upstream is PLAINTEXT", l.Name, ssl.Anonymous))
		}
	}
	if c.listeners == nil && !first.Protocol.HasTLS() && (first.SSL.HasKeystore() || first.SSL.ChecksClients()) {
		return errors.New("config: the settings ssl.* have no effect without a TLS listener: set listeners to SSL://HOST:PORT or SASL_SSL://HOST:PORT")
	}
	c.Listen, c.Advertise, c.GatewayListen, c.GatewayAdvertise = first.Listen, first.Advertise, first.GatewayListen, first.GatewayAdvertise
	return nil
}

// resolveAddresses creates the listeners with their names and addresses.
func (c *Config) resolveAddresses() error {
	for _, at := range c.listeners {
		c.Listeners = append(c.Listeners, Listener{Name: at.name, Listen: at.String()})
	}
	if c.Listeners == nil {
		c.Listeners = []Listener{{Name: string(c.Account.Protocol), Listen: c.Listen}}
	}
	for _, at := range c.advertised {
		i := slices.IndexFunc(c.Listeners, func(l Listener) bool { return l.Name == at.name })
		if i < 0 {
			return fmt.Errorf("config: advertised.listeners names the unknown listener %s: remove it, or add it to listeners", at.name)
		}
		if !isReachable(at.String()) {
			return fmt.Errorf("config: clients cannot connect to %s: give %s an address of this machine in advertised.listeners", at, at.name)
		}
		c.Listeners[i].Advertise = at.String()
	}
	first := &c.Listeners[0]
	return cmp.Or(c.applyShortForm("listen", "listeners", &first.Listen), c.applyShortForm("advertise", "advertised.listeners", &first.Advertise))
}

// applyShortForm applies the setting "listen" or "advertise", which replaces the address of the only listener. The listener's
// protocol stays the same.
func (c *Config) applyShortForm(shortKey, listKey string, address *string) error {
	short, list := c.setting(shortKey), c.setting(listKey)
	value := strings.TrimSpace(short.Value)
	switch hasList := list.Value != ""; {
	case value == "", value == *address, hasList && short.precedence < list.precedence:
		return nil
	case hasList && shortKey == "listen" && strings.HasPrefix(short.Source, inEnvironment): // the list overrides KCOORD_LISTEN, because the container image always sets that variable
		return nil
	case hasList && short.precedence == list.precedence:
		return fmt.Errorf("config: %s %s contradicts %s %s: remove one of them", shortKey, short.Source, listKey, list.Source)
	case len(c.Listeners) > 1:
		return fmt.Errorf("config: %s %s is ambiguous, because there are several listeners: use only %s", shortKey, short.Source, listKey)
	}
	*address = value
	return nil
}

// configure gives a listener the general settings, and overrides them with its own.
func (c *Config) configure(l *Listener, isFirst bool) error {
	l.Protocol = cmp.Or(c.protocolOf[l.Name], Protocol(l.Name))
	own := Config{ssl: c.ssl, Account: c.Account, MaxConnections: maxInt32}
	if isFirst { // only the first listener inherits the gateway's ports, because listeners cannot share ports
		own.GatewayListen, own.GatewayAdvertise = c.GatewayListen, c.GatewayAdvertise
	}
	if key := l.Prefix() + "ssl.client.auth"; l.Protocol == SASLSSL && own.ssl.ChecksClients() && c.settings[key].Value == "" {
		own.ssl.ClientAuth = ssl.ClientAuthNone // a SASL_SSL listener ignores the general ssl.client.auth (KIP-684)
		c.Warnings = append(c.Warnings, "as in Kafka, ssl.client.auth does not apply to SASL_SSL listeners: to ask for client certificates, set "+key)
	}
	for _, key := range keysOfListeners(c.settings) {
		if name, ok := strings.CutPrefix(key, l.Prefix()); ok {
			if err := byName[name].apply(&own, c.settings[key]); err != nil {
				return err
			}
		}
	}
	// If the listener has its own key store, trust store or login, error messages must name the keys with the listener's prefix.
	for _, f := range []sslFamily{listenerSSL, upstreamSSL, issuerSSL} {
		mine, general := *f.of(&own), *f.of(c)
		mine.ClientAuth = general.ClientAuth
		if mine != general {
			f.of(&own).Prefix = l.Prefix() + f.prefix
		}
	}
	if own.Account.SASL != c.Account.SASL {
		own.Account.SASL.Prefix = l.Prefix() + upstreamSSL.prefix
	}
	l.MaxConnections = own.MaxConnections
	l.SSL, l.Upstream, l.GatewayListen, l.GatewayAdvertise = own.ssl, own.Account, own.GatewayListen, own.GatewayAdvertise
	return nil
}

// checkSecurity refuses a listener that cannot work, or whose clients would lose their identity on the way to the broker.
func (l Listener) checkSecurity() error {
	switch up := l.Upstream; {
	case !slices.Contains(protocols, l.Protocol):
		return fmt.Errorf("config: listener %s has no security protocol: add it to listener.security.protocol.map, for example as %[1]s:SASL_SSL", l.Name)
	case l.Protocol.HasTLS() && !l.SSL.HasKeystore():
		return fmt.Errorf("config: listener %s uses TLS but has no key store: set ssl.keystore.location with --config or --set (not --properties), or choose another protocol with listeners", l.Name)
	case up.Servers == nil: // no error here, because each command decides whether it needs a broker
		return nil
	case l.Protocol.HasSASL() != up.Protocol.HasSASL():
		return fmt.Errorf("config: listener %s is %s and its upstream is %s, but both or neither must use SASL, because the broker checks the logins: "+
			"correct listeners or upstream.security.protocol, or set listener.name.%s.upstream.security.protocol", l.Name, l.Protocol, up.Protocol, strings.ToLower(l.Name))
	case l.Protocol == SSL && l.SSL.ChecksClients() && up.Protocol == SSL && !up.Issuer.HasKeystore():
		return fmt.Errorf("config: listener %s accepts client certificates, but cannot pass their subjects to the broker: "+
			"set upstream.issuer.ssl.keystore.location to a certificate authority that the broker trusts", l.Name)
	}
	return nil
}

// warnOfIgnoredListeners warns that kcoord ignores the setting "listeners" in a properties file. It warns only if the file also
// sets upstream.bootstrap.servers, and so seems to be written for kcoord. The file's author may then expect TLS on a port where
// kcoord uses none.
func (c *Config) warnOfIgnoredListeners() {
	if !c.WatchesOnly && c.listeners == nil && c.settings["upstream.bootstrap.servers"].properties && slices.Contains(c.Ignored, "listeners") {
		c.Warnings = append(c.Warnings, fmt.Sprintf("the settings listeners and ssl.* in a properties file are the broker's, so kcoord listens on %s://%s: "+
			"if they are meant for kcoord, move them to a YAML file (--config)", c.Listeners[0].Protocol, c.Listen))
	}
}

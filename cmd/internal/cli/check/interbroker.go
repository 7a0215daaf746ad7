package check

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/account"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// listenerAt returns the listener of this sidecar that is advertised at the given address.
func (c *checker) listenerAt(address string) (config.Listener, bool) {
	for _, l := range c.config.Listeners {
		if advertisedBy(l) == address {
			return l, true
		}
	}
	return config.Listener{}, false
}

// brokerListeners checks that the listeners of the coordinator brokers lead through their sidecars.
func (c *checker) brokerListeners(ctx context.Context, s *survey) {
	coordinators := s.brokers.where(hasSidecar)
	if unknown := coordinators.except(hasSettings); unknown != nil {
		c.add(Fail, "The settings of some coordinator brokers (%s) cannot be read, so kcoord cannot tell whether their inter-broker listener leads through the sidecar. "+
			"Run kcoord check there too. With ACLs, this check needs DescribeConfigs on the cluster.", unknown)
	}
	for _, b := range coordinators.where(hasSettings) {
		listeners := b.listeners()
		var direct []string
		for _, name := range b.listenerNames() {
			_, isServedHere := c.listenerAt(s.own.listeners().Advertised[name])
			switch leads, err := c.leadsThroughSidecar(ctx, s.own, b, name); {
			case name == listeners.InterBroker:
				c.interBroker(s, b, leads, err)
			case leads:
			case isServedHere:
				c.add(Fail, "No sidecar responds on listener %s of broker %d (%s), so its clients may bypass kcoord. Give its sidecar the same listeners as this one, and run kcoord check there.",
					name, b.id, listeners.Advertised[name])
			default:
				direct = append(direct, name)
			}
		}
		if direct != nil {
			c.add(Warn, "Some listeners of broker %d do not lead through its sidecar: %s. That is fine only if no client uses them, because such a client bypasses kcoord.",
				b.id, strings.Join(direct, ", "))
		}
	}
}

// leadsThroughSidecar tests one listener of a coordinator broker. It returns an error if nothing responds there.
func (c *checker) leadsThroughSidecar(ctx context.Context, own, b *broker, name string) (bool, error) {
	l, isServedHere := c.listenerAt(own.listeners().Advertised[name])
	if b == own && (isServedHere || !own.answer.isKcoord()) {
		return isServedHere, nil
	}
	if !isServedHere { // the running sidecar may still serve this listener, because its settings may differ from those being checked
		l = config.Listener{Protocol: b.protocolOf(name), Upstream: c.config.Account}
	}
	a := probe(ctx, b.withHost(b.listeners().Advertised[name]), account.ThroughSidecar(l.Upstream, l))
	if b == own {
		return a.isKcoord(), nil
	}
	return a.isKcoord(), a.err
}

// interBroker checks the listener on which the data brokers send AddPartitionsToTxn to a coordinator broker.
func (c *checker) interBroker(s *survey, b *broker, leadsThroughSidecar bool, err error) {
	name := b.listeners().InterBroker
	address := b.listeners().Advertised[name]
	const bypass = "The inter-broker listener %s of broker %d does not lead through its sidecar, so the data brokers would refuse the records of kcoord's transactions. %s"
	switch {
	case err != nil:
		c.add(Fail, "kcoord cannot tell whether the inter-broker listener %s of broker %d leads through its sidecar, because nothing responds on %s: %s. Run kcoord check beside that broker.",
			name, b.id, address, ShortError(err))
	case leadsThroughSidecar:
		c.add(OK, "The inter-broker listener %s of broker %d leads through its sidecar.", name, b.id)
		if l, ok := c.listenerAt(address); ok && b.isOwn {
			c.interBrokerSecurity(s, l, name)
		}
	case !b.isOwn:
		c.add(Fail, bypass, name, b.id, "Run kcoord check beside that broker for the settings.")
	default:
		advice, settings := c.interBrokerSettings(b, name)
		c.add(Fail, bypass, name, b.id, advice)
		c.found[len(c.found)-1].Settings = settings
	}
}

// interBrokerSettings returns the settings that put this sidecar in front of the inter-broker listener.
func (c *checker) interBrokerSettings(own *broker, name string) (advice, settings string) {
	var listen, advertise, protocols []string
	for _, l := range c.config.Listeners {
		if l.Name == name {
			return "Set this line, and restart the broker:", own.advertising(name, advertisedBy(l))
		}
		listen, advertise = append(listen, l.Name+"://"+l.Listen), append(advertise, l.Name+"://"+advertisedBy(l))
		protocols = append(protocols, l.Name+":"+string(l.Protocol))
	}
	withPort := func(address string) string {
		host, _, _ := net.SplitHostPort(address) // kcoord or the broker has validated the address
		return net.JoinHostPort(host, "PORT")
	}
	upstream, protocol := own.withHost(own.listeners().Advertised[name]), own.protocolOf(name)
	prefix := config.Listener{Name: name}.Prefix()
	settings = "# kcoord.yaml, instead of listen and advertise\n" +
		"listeners: " + strings.Join(append(listen, name+"://"+withPort(c.config.Listen)), ",") + "\n" +
		"advertised.listeners: " + strings.Join(append(advertise, name+"://"+withPort(upstream)), ",") + "\n" +
		"listener.security.protocol.map: " + strings.Join(append(protocols, name+":"+string(protocol)), ",") + "\n" +
		prefix + "upstream: " + upstream + "\n"
	if protocol != c.config.Account.Protocol {
		settings += prefix + "upstream.security.protocol: " + string(protocol) + "\n"
	}
	return "Set these lines with a free PORT, and restart kcoord and the broker:", settings + own.advertising(name, withPort(upstream))
}

// advertising returns the broker's advertised.listeners as lines for server.properties, with the address of one listener
// replaced.
func (b *broker) advertising(name, address string) string {
	advertised := b.listeners().Advertised
	advertised[name] = address
	var entries []string
	for _, n := range slices.Sorted(maps.Keys(advertised)) {
		entries = append(entries, n+"://"+advertised[n])
	}
	return fmt.Sprintf("# server.properties of broker %d\nadvertised.listeners=%s\n", b.id, strings.Join(entries, ","))
}

// interBrokerSecurity checks that the other brokers can log in through a listener of this sidecar, and keep their own identities
// when they do.
func (c *checker) interBrokerSecurity(s *survey, l config.Listener, name string) {
	peer := s.own // prefer a data broker's settings, because the data brokers open the connections
	if data := s.brokers.where(isDataBroker).where(hasSettings); data != nil {
		peer = data[0]
	}
	protocol := peer.protocolOf(name)
	clientAuth := cmp.Or(peer.settings["listener.name."+strings.ToLower(name)+".ssl.client.auth"], peer.settings["ssl.client.auth"], "none")
	switch {
	case protocol != l.Protocol:
		c.add(Fail, "The brokers use %s among themselves, but kcoord's listener %s has %s. "+
			"Set %[2]s:%[1]s in kcoord's listener.security.protocol.map, and %[4]supstream.security.protocol=%[1]s.", protocol, l.Name, l.Protocol, l.Prefix())
		return
	case protocol == config.SSL && !strings.EqualFold(clientAuth, "none") && (!l.SSL.ChecksClients() || !l.Upstream.Issuer.HasKeystore()):
		c.add(Fail, "The brokers identify each other by certificates, but kcoord's listener %s does not pass their subjects on. "+
			"Set %[2]sssl.client.auth=required and %[2]supstream.issuer.ssl.keystore.location (see https://github.com/kcoord/kcoord/blob/main/docs/operate/security.md).", l.Name, l.Prefix())
		return
	case !protocol.HasTLS():
		return
	}
	stores, err := ssl.Open(l.SSL)
	if err != nil {
		return // checker.keystores reports this error
	}
	host, _, _ := net.SplitHostPort(advertisedBy(l))
	if peer.settings["ssl.endpoint.identification.algorithm"] != "" && stores.Certificate().VerifyHostname(host) != nil {
		c.add(Fail, "The certificate of kcoord's listener %s does not name %s, so the other brokers refuse it. Add this host as a subject alternative name.", l.Name, host)
		return
	}
	c.add(Warn, "kcoord cannot tell whether the brokers trust the certificate of its listener %s (issuer: %s). Make sure of that, and with mutual TLS also that this listener trusts theirs.",
		l.Name, stores.Certificate().Issuer)
}

// protocolOf returns the security protocol of a listener.
func (b *broker) protocolOf(name string) config.Protocol {
	for _, entry := range splitList(strings.ToUpper(b.settings["listener.security.protocol.map"])) {
		if listener, protocol, _ := strings.Cut(entry, ":"); strings.TrimSpace(listener) == name {
			return config.Protocol(strings.TrimSpace(protocol))
		}
	}
	return config.Protocol(name)
}

// withHost adds the broker's host name to an address that has no host, such as ":9092". The broker does the same when it
// advertises such an address.
func (b *broker) withHost(address string) string {
	if port, ok := strings.CutPrefix(address, ":"); ok {
		return net.JoinHostPort(b.host, port)
	}
	return address
}

// splitList returns the entries of a setting with a list.
func splitList(value string) (entries []string) {
	for entry := range strings.SplitSeq(value, ",") {
		if entry = strings.TrimSpace(entry); entry != "" {
			entries = append(entries, entry)
		}
	}
	return entries
}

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

// listenerOf returns the listener of this sidecar that is, or will be, in front of a listener of its broker.
func (c *checker) listenerOf(own *broker, name string) (config.Listener, bool) {
	for _, l := range c.config.Listeners {
		if advertisedBy(l) == own.withHost(own.listeners().Advertised[name]) || l.Name == name && c.hasNotMoved(l) {
			return l, true
		}
	}
	return config.Listener{}, false
}

// brokerListeners checks that the listeners of the brokers with a sidecar lead through it.
func (c *checker) brokerListeners(ctx context.Context, s *survey) {
	c.unservedListeners(s.own)
	own := s.own.listeners()
	l, isServed := c.listenerOf(s.own, own.InterBroker)
	if isServed {
		c.interBrokerSecurity(s, l, own.InterBroker)
	}
	var unknown, bypassed brokers
	for _, b := range slices.Concat(brokers{s.own}, s.brokers.except(func(b *broker) bool { return b == s.own })) {
		switch {
		case !hasSidecar(b) && (b != s.own || isServed):
		case b.listeners().Advertised[b.listeners().InterBroker] == "":
			unknown = append(unknown, b)
		case !c.listenersOf(ctx, s, b, !isServed && slices.Contains(bypassed, s.own)):
			bypassed = append(bypassed, b)
		}
	}
	if unknown != nil {
		c.addObstacle(Warn, "The listeners of some brokers (%s) cannot be read, so kcoord cannot tell whether the brokers' verification of transactions reaches it. "+
			"With ACLs, this check needs DescribeConfigs on the cluster.", unknown)
		c.mayBypassVerification = true
	}
	if bypassed != nil {
		slices.SortFunc(bypassed, compareIDs)
		c.bypassedVerification(s, bypassed, isServed && c.config.TakesPort)
		c.mayBypassVerification = true
	}
}

// listenersOf checks one broker's inter-broker listener, and its listeners with the same names as this sidecar's. It returns
// false if the broker itself answers on the inter-broker listener. With lacksInterBroker, this sidecar has no settings
// for that listener, so a failed probe proves nothing.
func (c *checker) listenersOf(ctx context.Context, s *survey, b *broker, lacksInterBroker bool) bool {
	leadsThrough := true
	for _, name := range b.listenerNames() {
		l, isServedHere := c.listenerOf(s.own, name)
		isInterBroker, address := name == b.listeners().InterBroker, b.withHost(b.listeners().Advertised[name])
		if !isServedHere && !isInterBroker {
			continue
		}
		if !isServedHere { // a running sidecar may still serve this listener, because its settings may differ from those being checked
			l = config.Listener{Protocol: b.protocolOf(name), Upstream: c.config.Account}
		}
		leads, err := isServedHere && !c.hasNotMoved(l), error(nil)
		if b != s.own || !isServedHere {
			a := probe(ctx, address, account.ThroughSidecar(l.Upstream, l))
			leads = a.isKcoord()
			if b != s.own {
				err = a.err
			}
		}
		switch {
		case leads, err != nil && isInterBroker && lacksInterBroker:
		case err != nil:
			c.addObstacle(Warn, "kcoord cannot tell whether listener %s of broker %d leads through its sidecar, because nothing responds on %s: %s. Run kcoord check beside that broker.",
				name, b.id, address, ShortError(err))
			c.mayBypassVerification = c.mayBypassVerification || isInterBroker
		case isInterBroker:
			leadsThrough = false
		case hasSidecar(b):
			c.addGap(s.ownerAt(brokers{b}, max(c.groupsOwner, c.txnsOwner)), Warn, "Listener %s of broker %d (%s) does not lead through its sidecar, so its clients bypass kcoord. "+
				"Give that sidecar the same listeners as this one, and restart the broker.", name, b.id, address)
		}
	}
	return leadsThrough
}

// ownerAt returns o if one of the brokers needs a sidecar. Otherwise a way past their sidecars does no harm yet.
func (s *survey) ownerAt(some brokers, o owner) owner {
	if some.any(s.needsSidecar) {
		return o
	}
	return onlyBrokers
}

// bypassedVerification reports the brokers that would answer the other brokers' questions about transactions in kcoord's place.
// isUnderWay means that kcoord init has already added the inter-broker listener to this sidecar.
func (c *checker) bypassedVerification(s *survey, bypassed brokers, isUnderWay bool) {
	fact := fmt.Sprintf("The inter-broker listener %s of some brokers (%s) does not lead through a sidecar", bypassed[0].listeners().InterBroker, bypassed)
	early, cure, settings := Warn, "Run kcoord init on their machines, and then restart one broker at a time.", ""
	switch {
	case isUnderWay:
		early = OK
	case c.config.TakesPort:
	case slices.Contains(bypassed, s.own):
		cure, settings = c.interBrokerSettings(s.own, s.own.listeners().InterBroker)
		cure = "kcoord init sets up all listeners. To do it by hand, " + cure
	default:
		cure = "Run kcoord init on their machines, or kcoord check for the settings."
	}
	mayVerify := func(b *broker) bool { return !hasSettings(b) || b.settings[verificationKey] == "true" }
	if s.brokers.except(isDown).any(mayVerify) {
		c.addGap(s.ownerAt(bypassed, c.txnsOwner), early, "%s, so the brokers would refuse the records of kcoord's transactions. %s", fact, cure)
	} else {
		c.addObstacle(early, "%s. That works only as long as no broker verifies transactions (%s). %s", fact, verificationKey, cure)
	}
	c.found[len(c.found)-1].Settings = settings
}

// unverifiedWrites checks that the brokers verify transactional writes. A sidecar verifies the writes to its own broker too, but
// it does not see those to a data broker.
func (c *checker) unverifiedWrites(s *survey) {
	const risk = "so a late record can leave a hanging transaction"
	live := s.brokers.except(isDown)
	with := func(value string) brokers {
		return live.where(func(b *broker) bool { return hasSettings(b) && b.settings[verificationKey] == value })
	}
	switch off, unknown := with("false"), live.except(hasSettings); {
	case c.mayBypassVerification && off.any(isDataBroker):
		c.add(Warn, "Nothing verifies the transactional writes to some brokers (%s), %s. Give them sidecars.", off.where(isDataBroker), risk)
	case c.mayBypassVerification:
	case off != nil:
		c.add(Warn, "%s is false on some brokers (%s), although their verification would reach kcoord. At a broker without a sidecar, a late record can then leave a hanging transaction. "+
			"Delete this setting from server.properties, and with kafka-configs.", verificationKey, off)
	case unknown != nil:
		c.add(Warn, "kcoord cannot tell whether %s is true on some brokers (%s), because their settings cannot be read.", verificationKey, unknown)
	case with("true") != nil:
		c.add(OK, "The brokers' verification of transactions is on, and reaches kcoord.")
	}
	if old := with("").where(isDataBroker); old != nil {
		c.add(Warn, "Some brokers (%s) cannot verify the partitions of transactions, %s. Upgrade them to Kafka 3.6 or later, or give them sidecars.", old, risk)
	}
}

// interBrokerSettings returns the settings that put this sidecar in front of the inter-broker listener.
func (c *checker) interBrokerSettings(own *broker, name string) (advice, settings string) {
	var listen, advertise, protocols []string
	for _, l := range c.config.Listeners {
		if l.Name == name {
			return "set this line, and restart the broker:", own.advertising(name, advertisedBy(l))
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
	return "set these lines with a free PORT, and restart kcoord and the broker:", settings + own.advertising(name, withPort(upstream))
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
	clientAuth := cmp.Or(peer.settingOf(name, "ssl.client.auth"), "none")
	switch {
	case protocol != l.Protocol || protocol != l.Upstream.Protocol:
		c.add(Fail, "The brokers use %s among themselves, but kcoord's listener %s or its upstream has another protocol. "+
			"Set %[2]s:%[1]s in kcoord's listener.security.protocol.map, and %[3]supstream.security.protocol=%[1]s.", protocol, l.Name, l.Prefix())
		return
	case protocol == config.SSL && !strings.EqualFold(clientAuth, "none") && (!l.SSL.ChecksClients() || !l.Upstream.Issuer.HasKeystore()):
		c.add(Fail, "The brokers identify each other by certificates, but kcoord's listener %s does not pass their subjects on. "+
			"Set %[2]sssl.client.auth=required and %[2]supstream.issuer.ssl.keystore.location (see https://github.com/kcoord/kcoord/blob/main/docs/operate/security.md).", l.Name, l.Prefix())
		return
	case !protocol.HasTLS(), c.config.TakesPort && l.SSL.KeystoreLocation == s.own.settingOf(name, "ssl.keystore.location"): // the brokers already accept this certificate
		return
	}
	stores, err := ssl.Open(l.SSL)
	if err != nil {
		return // checker.openKeystore reports this error
	}
	host, _, _ := net.SplitHostPort(advertisedBy(l))
	if peer.settingOf(name, "ssl.endpoint.identification.algorithm") != "" && stores.Certificate().VerifyHostname(host) != nil {
		c.add(Fail, "The certificate of kcoord's listener %s does not name %s, so the other brokers refuse it. Add this host as a subject alternative name.", l.Name, host)
		return
	}
	c.add(Warn, "kcoord cannot tell whether the brokers trust the certificate of its listener %s (issuer: %s). Make sure of that, and with mutual TLS also that this listener trusts theirs.",
		l.Name, stores.Certificate().Issuer)
}

// settingOf returns the value that a setting has for one listener.
func (b *broker) settingOf(listener, key string) string {
	if value, ok := b.settings["listener.name."+strings.ToLower(listener)+"."+key]; ok {
		return value
	}
	return b.settings[key]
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

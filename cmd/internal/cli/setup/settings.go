package setup

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// These are kcoord's default ports. If the broker uses one of them, init raises that port in steps of portStep until it is free.
const adminPort, httpPort, quorumPort, portStep = 9094, 9095, 9096, 100

// node contains the values for kcoord's settings that do not come from the broker's file.
type node struct {
	hosts      []string // the hosts of all nodes
	host       string
	brokerUser string

	admin, http, quorum int // ports

	account, password     string
	hasAccountCertificate bool

	hasNodeName bool              // the node's certificate has the alternative name nodeName
	joined      *joined           // nil for the first machines of a quorum
	shared      map[string]string // the settings that must be equal on all nodes
}

// newNode finds this machine among the hosts, and chooses its ports. It looks for the given names, and for the host names in the
// broker's listeners. The parameter quorum is the wanted quorum port, or 0 for the default.
func newNode(b *broker, hosts, names []string, quorum int, joins bool) (n node, err error) {
	n.hosts = hosts
	for i, host := range hosts {
		if m := endpointPattern.FindStringSubmatch("N://" + host + ":1"); m == nil || m[2] != host || host == "" || strings.Count(host, ":") == 1 {
			return n, usererror.Errorf("--nodes has %q: give only host names, without ports, and separate them with commas", host)
		} else if slices.Index(hosts, host) < i {
			return n, usererror.Errorf("--nodes has %s twice: name each machine once", host)
		}
	}
	if len(hosts) == 1 && joins {
		return n, refuse(brokersPage, "--nodes has only %s: name this machine, and also some on which kcoord runs", hosts[0])
	} else if len(hosts) == 2 && !joins {
		return n, refuse(quorumPage, "--nodes has two machines, but their quorum would not survive the restart of one: use three or more")
	}
	for _, e := range slices.Concat(b.listeners, b.advertised) {
		if e.Host != "" && e.Host != "0.0.0.0" && e.Host != "::" && !slices.Contains(names, e.Host) {
			names = append(names, e.Host)
		}
	}
	if n.host = findHost(hosts, names); n.host == "" {
		return n, usererror.Errorf("--nodes must have exactly one name of this machine, which has the names %s", strings.Join(names, ", "))
	}
	if slices.Contains(b.ports, quorum) || quorum < 0 || quorum > 65535 {
		return n, usererror.Errorf("--quorum-port %d is not free: choose a port that no broker uses, the same on all machines", quorum)
	}
	n.quorum = b.givePort(cmp.Or(quorum, quorumPort), portStep)
	n.admin, n.http = b.givePort(adminPort, portStep), b.givePort(httpPort, portStep)
	return n, nil
}

// findHost returns the host that matches one of the names. It compares whole names first, and then the parts before the first
// dot. It returns "" unless exactly one host matches.
func findHost(hosts, names []string) string {
	for _, form := range []func(string) string{strings.ToLower, shortName} {
		found := slices.DeleteFunc(slices.Clone(hosts), func(host string) bool {
			return !slices.ContainsFunc(names, func(name string) bool { return form(name) == form(host) })
		})
		if len(found) == 1 {
			return found[0]
		}
	}
	return ""
}

func shortName(host string) string {
	name, _, _ := strings.Cut(strings.ToLower(host), ".")
	return name
}

// voters returns the first five hosts if there are that many, and otherwise at most the first three. A quorum of four voters
// survives no more failures than a quorum of three.
func (n node) voters() []string {
	if len(n.hosts) >= 5 {
		return n.hosts[:5]
	}
	return n.hosts[:min(3, len(n.hosts))]
}

func (n node) isVoter() bool {
	if n.joined != nil {
		return n.joined.IsVoter
	}
	return slices.Contains(n.voters(), n.host)
}

func (n node) address(host string) string { return config.Address{Host: host, Port: n.quorum}.String() }

// nodeName is the alternative name with which certificates.sh marks a node's certificate.
const nodeName = "urn:kcoord:node"

// principals returns the certificate principals that may act as nodes of the quorum. The list is needed because the quorum's
// certificate authority may also have signed certificates for other purposes. It has one principal for each known host. It also
// has nodeName if this node's certificate carries that name. Only nodeName admits machines that join later.
func (n node) principals() (all []string) {
	for _, host := range n.hosts {
		all = append(all, principalOf(host))
	}
	if n.hasNodeName {
		all = append(all, "URI:"+nodeName)
	}
	return all
}

func principalOf(host string) string { return "User:CN=" + host }

// setting is a line of kcoord.yaml. Without a key, it is a comment that begins a section.
type setting struct {
	key   string
	value any
}

// settings returns the text of kcoord.yaml.
func settings(b *broker, n node, at paths) string {
	all := slices.Concat([]setting{
		{"", "kcoord init wrote this file. Once you edit it, kcoord init only adds missing listeners."},
		{"data", at.data},
		{"properties", b.file.Name},
		{"admin", config.Address{Host: "127.0.0.1", Port: n.admin}.String()},
		{"admin.tokens.file", at.own(tokensFile)},
		{"http", config.Address{Host: "0.0.0.0", Port: n.http}.String()},
	}, clientSettings(b), upstreamSettings(b, n, at), quorumSettings(b, n, at))
	if len(b.copied) > 0 {
		all = append(all, setting{"", "Copies of the broker's settings, which kcoord cannot follow."})
	}
	for _, key := range slices.Sorted(maps.Keys(b.copied)) {
		all = append(all, setting{key, b.copied[key]})
	}
	all = append(all, sharedSettings(n.shared)...)
	return strings.TrimPrefix(join(all, "", func(s setting) string {
		if s.key == "" {
			return "\n# " + s.value.(string) + "\n"
		}
		text, _ := yaml.Marshal(map[string]any{s.key: s.value}) // strings, numbers and booleans cannot fail
		return string(text)
	}), "\n")
}

func sharedSettings(shared map[string]string) (all []setting) {
	for _, key := range slices.Sorted(maps.Keys(shared)) {
		if shared[key] != "" {
			all = append(all, setting{key, shared[key]})
		}
	}
	if all == nil {
		return nil
	}
	return append([]setting{{"", "Keep these lines equal on all nodes."}}, all...)
}

// prefix returns the beginning of a listener's keys in kcoord.yaml.
func (b *broker) prefix(l listener) string {
	if len(b.taken) == 1 {
		return ""
	}
	return config.Listener{Name: l.name}.Prefix()
}

func clientSettings(b *broker) []setting {
	all := []setting{
		{"", "kcoord takes these ports when the broker has moved to loopback."},
		{"sidecar.takes.port", true},
		{listenersKey, join(b.taken, ",", func(l listener) string { return l.name + "://" + l.bound.String() })},
		{advertisedKey, join(b.taken, ",", func(l listener) string { return l.name + "://" + l.advertised.String() })},
		{protocolsKey, join(b.taken, ",", func(l listener) string { return l.name + ":" + string(l.protocol) })},
	}
	for _, l := range b.taken {
		for _, v := range l.tls {
			text := config.Reference(l.ownKey(v.name))
			// kcoord signs certificates on behalf of clients with its own authority, the issuer. The move to loopback adds the
			// issuer to the broker's trust store for this listener. kcoord's own port must not trust the issuer, so its setting
			// must not refer to that listener's trust store key.
			switch isTrust := v.name == truststoreKey || v.name == trustedTextKey; {
			case v.isFromVariable, isTrust && v.Key != v.name:
				text = v.text
			case isTrust:
				text = config.Reference(v.name)
			}
			all = append(all, setting{b.prefix(l) + v.name, text})
		}
		if l.clientAuth != "" {
			text := config.Reference(l.ownKey(clientAuthKey))
			if b.getFor(l, clientAuthKey).isFromVariable {
				text = l.clientAuth
			}
			all = append(all, setting{config.Listener{Name: l.name}.Prefix() + clientAuthKey, text})
		}
	}
	return all
}

func upstreamSettings(b *broker, n node, at paths) []setting {
	account := b.account()
	all := []setting{
		{"", "This machine's broker after its move, and kcoord's account."},
		{"sidecar.broker.user", n.brokerUser},
		{"upstream", account.loopback.String()},
		{"upstream.security.protocol", account.hop()},
	}
	for _, l := range b.taken {
		if l.name != account.name {
			all = append(all, setting{b.prefix(l) + "upstream", l.loopback.String()}, setting{b.prefix(l) + "upstream.security.protocol", l.hop()})
		}
		// Brokers that do not check each other's host names often have certificates without them.
		if v := b.getFor(l, "ssl.endpoint.identification.algorithm"); l.isForReplication && l.protocol.HasTLS() && v.Line != 0 && v.text == "" {
			all = append(all, setting{b.prefix(l) + "upstream." + v.name, ""})
		}
	}
	if b.hasTLS() {
		all = append(all, setting{"upstream.ssl.truststore.location", at.own(brokerCAFile)})
	}
	if b.hasMutualTLS() {
		all = append(all, setting{"upstream.issuer.ssl.keystore.location", at.own(issuerFile)})
	}
	if n.hasAccountCertificate {
		all = append(all, setting{"upstream.ssl.keystore.location", at.own(accountFile)})
	}
	if account.mechanism != "" {
		all = append(all, setting{"upstream.sasl.mechanism", account.mechanism}, setting{"upstream.sasl.username", n.account}, setting{"upstream.sasl.password", n.password})
	}
	return all
}

func quorumSettings(b *broker, n node, at paths) []setting {
	bootstrap := n.voters()
	if n.joined != nil { // a joining node lists all hosts, because it does not know which of them are running
		bootstrap = n.hosts
	}
	return []setting{
		{"", "The quorum."},
		{"quorum.node.id", b.id},
		{"quorum.listen", n.address("0.0.0.0")},
		{"quorum.advertise", n.address(n.host)},
		{"quorum.bootstrap.servers", join(bootstrap, ",", n.address)},
		{"quorum.auto.join.enable", n.isVoter()},
		{"quorum.ssl.keystore.location", at.own(nodeFile)},
		{"quorum.ssl.truststore.location", at.own(quorumCAFile)},
		{"quorum.node.principals", strings.Join(n.principals(), ";")},
	}
}

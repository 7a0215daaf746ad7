package setup

import (
	"cmp"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/config"
	"github.com/kcoord/kcoord/cmd/internal/config/properties"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

const (
	listenersKey  = "listeners"
	advertisedKey = "advertised.listeners"
	protocolsKey  = "listener.security.protocol.map"
)

// broker holds the settings that a broker has before its listeners move to loopback.
type broker struct {
	file *config.PropertiesFile
	err  error // the first error found in the file; values read after it may be wrong

	id         int
	listeners  []endpoint
	advertised []endpoint        // Kafka's default if the key is not set
	protocols  [][2]string       // the protocol map in its order; Kafka's default if the key is not set
	taken      []listener        // all listeners but the controllers', with the one for replication last
	ports      []int             // the ports that the file names, and those that init has chosen
	copied     map[string]string // the settings to copy into kcoord.yaml, because they use the broker's environment or the move to loopback changes them
}

// endpoint is an entry of listeners or advertised.listeners.
type endpoint struct {
	name string // in upper case
	config.Address
	text string
}

// listener is a listener whose port kcoord takes.
type listener struct {
	name              string
	isForReplication  bool
	bound, advertised config.Address
	loopback          config.Address // where the broker listens after the move
	protocol          config.Protocol
	mechanism         string // a SASL mechanism with which kcoord's account can log in
	clientAuth        string // empty unless the listener asks for certificates
	tls               []value
}

// hop returns the security protocol that kcoord uses to forward this listener's clients to the broker. It keeps TLS if the listener
// asks for client certificates, because kcoord must then present one. It also keeps TLS for replication, because the broker connects
// to the other brokers with this protocol.
func (l listener) hop() config.Protocol {
	switch {
	case l.clientAuth != "", l.isForReplication:
		return l.protocol
	case l.protocol.HasSASL():
		return config.SASLPlaintext
	}
	return config.Plaintext
}

// ownKey returns the key with this listener's prefix, listener.name.NAME. A setting under that key overrides the general one.
func (l listener) ownKey(key string) string {
	return "listener.name." + strings.ToLower(l.name) + "." + key
}

// value is an entry of the broker's file. Its Line is 0 if the key is not set.
type value struct {
	properties.Entry
	name           string // the key without a listener's prefix
	text           string // without placeholders
	isFromVariable bool
}

func (b *broker) get(key string) value {
	v := value{Entry: properties.Entry{Key: key}, name: key}
	if i := slices.IndexFunc(b.file.Entries, func(e properties.Entry) bool { return e.Key == key }); i >= 0 {
		var err error
		v.Entry = b.file.Entries[i]
		if v.text, v.isFromVariable, err = b.file.Resolve(v.Entry); err != nil {
			b.err = cmp.Or(b.err, usererror.Mark(err))
		}
	}
	return v
}

// getFor returns a listener's own value of a key, or else the general one.
func (b *broker) getFor(l listener, key string) value {
	v := b.get(l.ownKey(key))
	if v.Line == 0 {
		v = b.get(key)
	}
	v.name = key
	return v
}

// refuse records an error which says that `kcoord init` cannot work with a value in the broker's file. Only the first error is
// kept.
func (b *broker) refuse(v value, page, format string, args ...any) {
	where := fmt.Sprintf("%s in %s line %d", v.Key, b.file.Name, v.Line)
	if v.Line == 0 {
		where = fmt.Sprintf("%s is not set in %s", v.Key, b.file.Name)
	}
	b.err = cmp.Or(b.err, refuse(page, "%s: %s", where, fmt.Sprintf(format, args...)))
}

// readBroker interprets a broker's properties file as Kafka does. canonicalName is the host name that Kafka advertises for a
// listener without a host.
func readBroker(file *config.PropertiesFile, canonicalName string) (*broker, error) {
	b := &broker{file: file, copied: map[string]string{}}
	controllers := list(strings.ToUpper(b.get("controller.listener.names").text))
	b.readEndpoints(controllers)
	b.readListeners(append(controllers, strings.ToUpper(b.get("control.plane.listener.name").text)), canonicalName)
	b.readID()
	for _, e := range file.Entries {
		if !config.IsReadFromProperties(e.Key) {
			continue
		}
		if text, isFromVariable, err := file.Resolve(e); isFromVariable && err == nil { // ignore errors, because kcoord check reports those that matter
			b.copied[e.Key] = text
		}
	}
	if b.overridesAfterMove() != "" {
		b.copied[overridesKey] = b.get(overridesKey).text
	}
	return b, b.err
}

func (b *broker) readListeners(controllers []string, canonicalName string) {
	replication := strings.ToUpper(cmp.Or(b.get("inter.broker.listener.name").text, b.get("security.inter.broker.protocol").text, "PLAINTEXT"))
	for _, isForReplication := range []bool{false, true} {
		for _, e := range b.listeners {
			if !slices.Contains(controllers, e.name) && isForReplication == (e.name == replication) {
				b.taken = append(b.taken, b.readListener(e, isForReplication, canonicalName))
			}
		}
	}
	if b.taken == nil {
		b.refuse(b.get(listenersKey), productionPage, "this process is only a controller, and needs no sidecar: name a broker's file with --properties")
	}
	for _, l := range b.taken {
		if l.protocol.HasSASL() && l.mechanism == "" && (!l.isForReplication || len(b.taken) == 1) {
			b.refuse(b.getFor(l, mechanismsKey), kerberosPage, "listener %s has neither SCRAM nor PLAIN: enable one of them, or write kcoord's settings by hand", l.name)
		}
	}
}

func (b *broker) readID() {
	v := b.get("node.id")
	if old := b.get("broker.id"); v.Line == 0 && old.Line != 0 {
		v = old
	}
	var err error
	if b.id, err = strconv.Atoi(v.text); err != nil || b.id < 0 {
		b.refuse(v, productionPage, "kcoord's node takes the broker's id: set the id that meta.properties has in the broker's log folder")
	}
}

var portOfVoter = regexp.MustCompile(`:(\d+)$`)

func (b *broker) readEndpoints(controllers []string) {
	b.listeners, b.advertised = b.endpoints(listenersKey), b.endpoints(advertisedKey)
	if b.listeners == nil { // Kafka's default
		for _, key := range []string{"port", "host.name", "advertised.port", "advertised.host.name"} { // Kafka 3.0 has removed these
			if v := b.get(key); v.text != "" {
				b.refuse(v, productionPage, "kcoord needs the address in listeners and advertised.listeners: set it there")
			}
		}
		b.listeners = []endpoint{{"PLAINTEXT", config.Address{Port: 9092}, "PLAINTEXT://:9092"}}
	}
	if b.advertised == nil {
		b.advertised = slices.DeleteFunc(slices.Clone(b.listeners), func(e endpoint) bool { return slices.Contains(controllers, e.name) })
	}
	for _, e := range slices.Concat(b.listeners, b.advertised) {
		b.ports = append(b.ports, e.Port)
	}
	// Avoid the ports of Kafka's controllers too, even if they run on other machines. kcoord's quorum port must be the same on
	// all machines, so it must be free there as well.
	for _, key := range []string{"controller.quorum.voters", "controller.quorum.bootstrap.servers"} {
		for _, voter := range list(b.get(key).text) {
			if m := portOfVoter.FindStringSubmatch(voter); m != nil {
				port, _ := strconv.Atoi(m[1])
				b.ports = append(b.ports, port)
			}
		}
	}
	for _, entry := range list(strings.ToUpper(b.get(protocolsKey).text)) {
		name, protocol, _ := strings.Cut(entry, ":")
		b.protocols = append(b.protocols, [2]string{strings.TrimSpace(name), strings.TrimSpace(protocol)})
	}
	if b.protocols != nil {
		return
	}
	for _, p := range protocols {
		b.protocols = append(b.protocols, [2]string{string(p), string(p)})
	}
}

var (
	protocols       = []config.Protocol{config.Plaintext, config.SSL, config.SASLPlaintext, config.SASLSSL}
	endpointPattern = regexp.MustCompile(`^([\w-]+)://\[?([\w%.:-]*)\]?:(\d+)$`) // as in Kafka, IPv6 needs no brackets
)

func (b *broker) endpoints(key string) (all []endpoint) {
	v := b.get(key)
	for _, text := range list(v.text) {
		m := endpointPattern.FindStringSubmatch(text)
		if m == nil {
			b.refuse(v, productionPage, "entry %d must have the form NAME://HOST:PORT, and NAME only letters, digits, - and _", len(all)+1)
			break
		}
		port, err := strconv.ParseUint(m[3], 10, 16)
		if err != nil || port == 0 {
			b.refuse(v, productionPage, "%s needs a fixed port from 1 to 65535", m[1])
		}
		all = append(all, endpoint{strings.ToUpper(m[1]), config.Address{Host: m[2], Port: int(port)}, text})
	}
	return all
}

// givePort returns the first port that neither the broker nor kcoord uses. It tries wanted, wanted+step, and so on.
func (b *broker) givePort(wanted, step int) int {
	for slices.Contains(b.ports, wanted) {
		wanted += step
	}
	b.ports = append(b.ports, wanted)
	return wanted
}

// loopbackPorts is the start of the range from which init chooses ports for the broker's listeners on loopback. It is below
// Linux's ephemeral port range, so that an outgoing connection cannot take the broker's port while the broker is stopped.
const loopbackPorts = 19000

func (b *broker) readListener(e endpoint, isForReplication bool, canonicalName string) listener {
	l := listener{name: e.name, isForReplication: isForReplication, bound: e.Address, advertised: e.Address}
	l.loopback = config.Address{Host: "127.0.0.1", Port: b.givePort(loopbackPorts+e.Port%1000, 1)}
	if i := slices.IndexFunc(b.advertised, func(a endpoint) bool { return a.name == e.name }); i >= 0 {
		l.advertised = b.advertised[i].Address
	}
	l.bound.Host, l.advertised.Host = cmp.Or(l.bound.Host, "0.0.0.0"), cmp.Or(l.advertised.Host, canonicalName)
	if i := slices.IndexFunc(b.protocols, func(p [2]string) bool { return p[0] == e.name }); i >= 0 {
		l.protocol = config.Protocol(b.protocols[i][1])
	}
	switch {
	case net.ParseIP(l.advertised.Host).IsUnspecified():
		b.refuse(b.get(advertisedKey), productionPage, "clients cannot connect to %s: advertise an address of this machine for listener %s", l.advertised, l.name)
	case isLoopback(l.bound.Host) && !isLoopback(l.advertised.Host):
		b.refuse(b.get(listenersKey), ownPortPage, "listener %s is on loopback but advertises %s, so kcoord or another proxy seems to have its port: edit kcoord's settings by hand", l.name, l.advertised)
	case !slices.Contains(protocols, l.protocol):
		b.refuse(b.get(protocolsKey), productionPage, "listener %s needs one of the protocols PLAINTEXT, SSL, SASL_PLAINTEXT and SASL_SSL", l.name)
	}
	b.allow(l, securityPage, "principal.builder.class", "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder")
	if l.protocol.HasSASL() {
		l.mechanism = b.mechanism(l)
	}
	if l.protocol.HasTLS() {
		b.readTLS(&l)
	}
	return l
}

// allow records an error if the broker's file sets the key to a value that is not in allowed. Any other value makes the broker
// run Java code that may reject clients or change their principals, and kcoord cannot run that code.
func (b *broker) allow(l listener, page, key string, allowed ...string) {
	v := b.getFor(l, key)
	if v.text != "" && !slices.ContainsFunc(allowed, func(a string) bool { return strings.EqualFold(a, v.text) }) {
		b.refuse(v, page, "kcoord cannot run the Java code that this selects for listener %s: write kcoord's settings by hand", l.name)
	}
}

// passwordMechanisms lists the SASL mechanisms that use a password, the preferred one first.
var passwordMechanisms = []string{"SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"}

const mechanismsKey = "sasl.enabled.mechanisms"

func (b *broker) mechanism(l listener) string {
	for _, m := range passwordMechanisms {
		if slices.Contains(list(b.getFor(l, mechanismsKey).text), m) {
			return m
		}
	}
	return ""
}

func (b *broker) readTLS(l *listener) {
	b.allow(*l, certificatePage, "ssl.engine.factory.class", "org.apache.kafka.common.security.ssl.DefaultSslEngineFactory")
	b.allow(*l, certificatePage, "ssl.provider", "SunJSSE")
	b.allow(*l, certificatePage, "security.providers")
	b.allow(*l, certificatePage, "ssl.keymanager.algorithm", "SunX509", "NewSunX509", "PKIX")
	b.allow(*l, certificatePage, "ssl.keystore.type", "JKS", "PKCS12", "PEM")
	b.readStore(l, certificatePage, "ssl.keystore.location", "ssl.keystore.certificate.chain",
		"ssl.keystore.key", "ssl.keystore.password", "ssl.key.password", "ssl.enabled.protocols", "ssl.cipher.suites")

	auth := b.getFor(*l, clientAuthKey)
	if l.protocol == config.SASLSSL { // a SASL_SSL listener ignores the general ssl.client.auth (KIP-684)
		auth = b.get(l.ownKey(clientAuthKey))
	}
	switch text := strings.ToLower(auth.text); text {
	case "", ssl.ClientAuthNone:
	case ssl.ClientAuthRequired, ssl.ClientAuthRequested:
		l.clientAuth = text
		b.allow(*l, mutualTLSPage, "ssl.trustmanager.algorithm", "SunX509", "PKIX")
		b.allow(*l, mutualTLSPage, "ssl.truststore.type", "JKS", "PKCS12", "PEM")
		b.readStore(l, mutualTLSPage, truststoreKey, trustedTextKey, "ssl.truststore.password")
	default:
		b.refuse(auth, mutualTLSPage, "use required, requested or none")
	}
}

const clientAuthKey, truststoreKey, trustedTextKey = "ssl.client.auth", "ssl.truststore.location", "ssl.truststore.certificates"

// readStore adds the settings of a key store or trust store to l.tls. The store is either a file or PEM text.
func (b *broker) readStore(l *listener, page, fileKey, textKey string, otherKeys ...string) {
	switch file := b.getFor(*l, fileKey); {
	case file.text == "" && b.getFor(*l, textKey).text == "":
		b.refuse(file, page, "kcoord needs this store for listener %s: name it in the file, even if the broker has it as a dynamic setting", l.name)
	case file.text != "" && !filepath.IsAbs(file.text):
		b.refuse(file, page, "kcoord cannot use a path that depends on where the broker starts: write the full path")
	}
	for _, key := range append([]string{fileKey, textKey}, otherKeys...) {
		l.tls = append(l.tls, b.getFor(*l, key))
	}
}

// tlsValue returns the listener's TLS setting with this key, or the zero value if the listener does not use the key.
func (l listener) tlsValue(key string) value {
	if i := slices.IndexFunc(l.tls, func(v value) bool { return v.name == key }); i >= 0 {
		return l.tls[i]
	}
	return value{}
}

// account chooses the broker listener on which kcoord logs in with its own account. It avoids a listener that is advertised on
// loopback, because kcoord must reach the other brokers too. It prefers one that authenticates clients, so that kcoord gets a
// principal of its own. It uses the listener for replication only if no other one suits, because that one may admit only brokers.
func (b *broker) account() listener {
	rank := func(l listener) int {
		switch {
		case l.protocol.HasSASL() && l.mechanism == "":
			return 6
		case isLoopback(l.advertised.Host):
			return 5
		case l.isForReplication:
			return 4
		case l.protocol == config.SASLSSL:
			return 0
		case l.protocol.HasSASL():
			return 1
		case l.clientAuth != "":
			return 2
		}
		return 3
	}
	return slices.MinFunc(b.taken, func(x, y listener) int { return rank(x) - rank(y) })
}

func (b *broker) hasTLS() bool {
	return slices.ContainsFunc(b.taken, func(l listener) bool { return l.protocol.HasTLS() })
}

func (b *broker) hasMutualTLS() bool {
	return slices.ContainsFunc(b.taken, func(l listener) bool { return l.clientAuth != "" })
}

func isLoopback(host string) bool {
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// list returns the items of a comma-separated list, without empty ones.
func list(text string) (items []string) {
	for item := range strings.SplitSeq(text, ",") {
		if item = strings.TrimSpace(item); item != "" {
			items = append(items, item)
		}
	}
	return items
}

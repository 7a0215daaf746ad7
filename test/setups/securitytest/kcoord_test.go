//go:build kafka

package securitytest

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// node is a kcoord with named listeners.
type node struct {
	*rig.Node
	at addresses
}

// plainAccount lets kcoord's account use PLAIN, which all listeners with SASL offer.
var plainAccount = rig.Settings{"upstream.sasl.mechanism": "PLAIN"}

// account returns the settings with which kcoord logs in at a broker.
func account(broker addresses, i identity) rig.Settings {
	settings := rig.Settings{
		"upstream.bootstrap.servers": broker[i.listener], "upstream.security.protocol": protocols[i.listener],
		"upstream.ssl.truststore.type": "PEM", "upstream.ssl.truststore.location": rig.SecuredFile("ca.crt"),
		"upstream.ssl.keystore.type": "PEM", "upstream.ssl.keystore.location": rig.SecuredFile(i.user + ".pem"),
	}
	if i.mechanism != "" {
		maps.Copy(settings, rig.Settings{
			"upstream.sasl.mechanism": i.mechanism, "upstream.sasl.username": i.user, "upstream.sasl.password": i.password,
		})
	}
	return settings
}

// listeners returns the settings for listeners in front of a broker's listeners with the same names.
func listeners(broker, at addresses) rig.Settings {
	settings := rig.Settings{
		"ssl.keystore.type": "PEM", "ssl.keystore.location": rig.SecuredFile("server.pem"),
		"ssl.truststore.type": "PEM", "ssl.truststore.location": rig.SecuredFile("ca.crt"),
		"upstream.issuer.ssl.keystore.type": "PEM", "upstream.issuer.ssl.keystore.location": rig.SecuredFile("issuer.pem"),
	}
	var urls, mapped []string
	for _, name := range slices.Sorted(maps.Keys(at)) {
		urls, mapped = append(urls, name+"://"+at[name]), append(mapped, name+":"+protocols[name])
		prefix := listenerPrefix(name)
		settings[prefix+"upstream.bootstrap.servers"], settings[prefix+"upstream.security.protocol"] = broker[name], protocols[name]
		if protocols[name] == "SSL" {
			settings[prefix+"ssl.client.auth"] = "required"
		}
	}
	settings["listeners"], settings["listener.security.protocol.map"] = strings.Join(urls, ","), strings.Join(mapped, ",")
	return settings
}

func listenerPrefix(name string) string { return "listener.name." + strings.ToLower(name) + "." }

// gatewayPorts returns a value of gateway.listen with a free port for each broker.
func (k *cluster) gatewayPorts() string {
	var ports []string
	for _, b := range k.Brokers {
		ports = append(ports, fmt.Sprint(b.ID, "=127.0.0.1:0"))
	}
	return strings.Join(ports, ",")
}

// gatewaySettings returns the settings of a gateway with the listeners CLIENT, SECURE, REAUTH and TLS.
func (k *cluster) gatewaySettings() rig.Settings {
	at, settings := addresses{}, account(k.at, withSCRAM.on("SECURE").as("kcoord"))
	settings["listener.name.reauth.upstream.sasl.mechanism"] = "PLAIN"
	for _, name := range []string{"CLIENT", "SECURE", "REAUTH", "TLS"} {
		at[name] = freeport.Address()
		settings[listenerPrefix(name)+"gateway.listen"] = k.gatewayPorts()
	}
	return rig.Merge(settings, listeners(k.at, at))
}

// sidecarSettings lets kcoord's account share the listener SIDECAR. So the account needs TLS to reach other sidecars,
// but not to reach its own broker.
func sidecarSettings(b *rig.Broker) rig.Settings {
	at := addresses{"SIDECAR": b.Listeners()["SIDECAR"].Advertised, "SIDECARTLS": b.Listeners()["SIDECARTLS"].Advertised}
	return rig.Merge(account(addressesOf(b), withSCRAM.on("SIDECAR").as("kcoord")), listeners(addressesOf(b), at), rig.Settings{
		"upstream.security.protocol": "SASL_PLAINTEXT", "listener.name.sidecar.upstream.security.protocol": "SASL_PLAINTEXT",
	})
}

// newNode returns a kcoord that is not started. The settings must include "listeners".
func newNode(t *testing.T, layers ...rig.Settings) *node {
	n := &node{Node: rig.NewNode(t, rig.Merge(layers...).WithHeartbeats(time.Second/2)), at: addresses{}}
	n.Settings["group.initial.rebalance.delay.ms"] = "0"
	n.Settings["authentication.timeout.ms"] = "60000" // for a busy machine
	delete(n.Settings, "listen")
	for url := range strings.SplitSeq(n.Settings["listeners"], ",") {
		name, address, _ := strings.Cut(url, "://")
		n.at[name] = address
	}
	return n
}

// start starts a kcoord, and waits until it is ready.
func start(t *testing.T, layers ...rig.Settings) *node {
	t.Helper()
	n := newNode(t, layers...)
	n.Start()
	n.AwaitReady()
	return n
}

func (k *cluster) startGateway(t *testing.T, more ...rig.Settings) *node {
	t.Helper()
	return start(t, k.gatewaySettings(), rig.Merge(more...))
}

// metric returns the value of a series, which must exist.
func (n *node) metric(t *testing.T, series string) float64 {
	t.Helper()
	page, err := n.Metrics()
	rig.Check(t, err)
	_, rest, _ := strings.Cut(page, "\n"+series+" ")
	text, _, _ := strings.Cut(rest, "\n")
	value, err := strconv.ParseFloat(text, 64)
	rig.Check(t, err)
	return value
}

// hasEndedSessions reports whether kcoord has closed a connection because its session expired, or because the broker
// closed it. The series of a reason appears with its first connection.
func (n *node) hasEndedSessions(t *testing.T) bool {
	t.Helper()
	page, err := n.Metrics()
	rig.Check(t, err)
	const series = "kcoord_listener_connections_closed_total"
	return strings.Contains(page, series+`{reason="expired"}`) || strings.Contains(page, series+`{reason="upstream"}`)
}

// ask runs a command that uses the admin API, until it succeeds.
func (n *node) ask(t *testing.T, args ...string) (out string) {
	t.Helper()
	rig.Retry(t, fmt.Sprint("kcoord ", args), func() (err error) {
		out, err = n.Admin(args...)
		return err
	})
	return out
}

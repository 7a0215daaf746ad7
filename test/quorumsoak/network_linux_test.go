//go:build kafka && full

package quorumsoak

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"maps"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// These addresses exist only in the test's own namespaces. Each node has its own, so all nodes use the same ports.
const (
	subnet     = "10.17.0"
	router     = subnet + ".254"
	quorumPort = "9093"
)

func (h *hosts) networkFaults() map[string]fault {
	only := func(n *rig.Node) []*rig.Node { return []*rig.Node{n} }
	return map[string]fault{
		"partition": func(s *soak, n *rig.Node) {
			defer h.drop(only(n), s.voters.Others(n), "")()
			h.partition(s.voters.Others(n), only(n), "")
		},
		"cut-link":     func(s *soak, n *rig.Node) { h.partition(only(n), s.voters.Others(n)[:1], "") },
		"cut-outgoing": func(s *soak, n *rig.Node) { h.partition(only(n), s.voters.Others(n), "") },
		"cut-incoming": func(s *soak, n *rig.Node) { h.partition(s.voters.Others(n), only(n), "") },
		// TCP soon stalls in both directions if one direction loses its packets. Behind a firewall, the connections that
		// the node opens keep working.
		"firewall": func(s *soak, n *rig.Node) { h.partition(s.voters.Others(n), only(n), "ipproto tcp dport "+quorumPort) },
	}
}

// ip runs the command of that name.
func ip(t *testing.T, format string, args ...any) {
	t.Helper()
	run(t, strings.Fields("ip "+fmt.Sprintf(format, args...))...)
}

// hostName names a node's network namespace, its link and its disk.
func hostName(n *rig.Node) string { return fmt.Sprint("node", n.ID) }

func hostAddress(n *rig.Node) string { return fmt.Sprint(subnet, ".", n.ID) }

// createNetwork gives each node a network namespace. The namespace of this process becomes their router. The admin API
// has no tokens, so it stays on the loopback of the node's namespace.
func (h *hosts) createNetwork() {
	rig.Check(h.t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	for i, n := range h.nodes {
		n.ID = i + 1
		name, host := hostName(n), hostAddress(n)
		ip(h.t, "netns add %s", name)
		ip(h.t, "link add name %s up type veth peer name eth0 netns %[1]s", name)
		ip(h.t, "-n %s link set lo up", name)
		ip(h.t, "-n %s link set eth0 up", name)
		ip(h.t, "-n %s address add %s peer %s dev eth0", name, host, router)
		ip(h.t, "-n %s route add %s.0/24 via %s", name, subnet, router)
		ip(h.t, "route add %s dev %s src %s", host, name, router)
		n.Wrapper, n.Address = []string{"nsenter", "--net=/run/netns/" + name}, rig.Address(host+":9092")
		maps.Copy(n.Settings, rig.Settings{
			"listen": string(n.Address), "quorum.listen": host + ":" + quorumPort, "gateway.listen": "1=" + host + ":9201",
			"http": host + ":9480",
		})
	}
}

// createCertificate turns on mutual TLS, with one certificate for all nodes.
func (h *hosts) createCertificate() {
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "node"}}
	for _, n := range h.nodes {
		template.IPAddresses = append(template.IPAddresses, net.ParseIP(hostAddress(n)))
	}
	ca := ssltest.NewCA(h.t, "quorum")
	certificate := ca.Sign(h.t, template)
	config := &tls.Config{Certificates: []tls.Certificate{certificate.Certificate}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(ca.Leaf)
	for _, n := range h.nodes {
		n.QuorumTLS = config
		n.Settings["quorum.ssl.keystore.location"], n.Settings["quorum.ssl.truststore.location"] = certificate.Keystore, ca.Truststore
	}
}

func (h *hosts) partition(from, to []*rig.Node, selector string) {
	defer h.drop(from, to, selector)()
	h.hold()
}

// drop makes the router drop packets silently. The selector of ip-rule(8) limits the rule to some of the packets.
func (h *hosts) drop(from, to []*rig.Node, selector string) (heal func()) {
	change := func(verb string) {
		for _, sender := range from {
			for _, receiver := range to {
				ip(h.t, "rule %s iif %s to %s %s blackhole", verb, hostName(sender), hostAddress(receiver), selector)
			}
		}
	}
	change("add")
	return func() { change("del") }
}

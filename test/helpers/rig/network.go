package rig

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

// These addresses exist only in a Network.
const (
	subnet = "10.17.0"
	// Router is the address of the test, and of the processes that run on no Host.
	Router = subnet + ".254"
)

// isolatedVariable marks the child process of Isolate.
const isolatedVariable = "RIG_ISOLATED"

// Network connects hosts, and drops their packets. On loopback a dead peer answers with a reset, but here it can stay
// silent. A Network has no route to the outside.
type Network struct {
	t     T
	hosts int
}

// Isolate runs a top-level test again in a child process, and calls body there. The child has its own network, mounts and
// process ids, which end with it. It cannot download anything, so install client libraries first. Isolate needs root on Linux.
func Isolate(t *testing.T, body func(*Network)) {
	if os.Getenv(isolatedVariable) != "" {
		body(newNetwork(t))
		return
	}
	if os.Geteuid() != 0 {
		t.Fatal("this test needs root, because it creates namespaces")
	}
	Jars(t, KafkaVersion)
	self, err := os.Executable()
	Check(t, err)
	child := exec.Command("unshare", "--net", "--mount", "--pid", "--fork", "--kill-child=TERM", "--mount-proc", self)
	child.Args = append(child.Args, flagsToRepeat(t)...)
	child.Env = append(os.Environ(), isolatedVariable+"=1", "KCOORD_BIN="+Executable(t))
	child.Stdout, child.Stderr = os.Stdout, os.Stderr
	endWithParent(child)
	Check(t, child.Run())
}

// flagsToRepeat returns the arguments that run a test with the same subtests and the same flags of its package.
func flagsToRepeat(t *testing.T) []string {
	_, subtests, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	args := []string{"-test.v", "-test.run=^" + t.Name() + "$/" + subtests}
	flag.Visit(func(f *flag.Flag) {
		if !strings.HasPrefix(f.Name, "test.") || f.Name == "test.skip" {
			args = append(args, "-"+f.Name+"="+f.Value.String())
		}
	})
	return args
}

// newNetwork makes this process the router. It refuses to change the namespaces of the machine.
func newNetwork(t T) *Network {
	w := &Network{t: t}
	if os.Getpid() != 1 || w.run("ip route") != "" {
		t.Fatalf("these namespaces are in use: run the test without %s", isolatedVariable)
	}
	w.run("mount -t tmpfs tmpfs /run")
	w.run("ip link set lo up")
	w.run("ip address add %s/32 dev lo", Router)
	Check(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0))
	return w
}

func (w *Network) run(format string, args ...any) string {
	w.t.Helper()
	words := strings.Fields(fmt.Sprintf(format, args...))
	return strings.TrimSpace(Output(w.t, exec.Command(words[0], words[1:]...)))
}

// Host is a network namespace with a link to the router.
type Host struct {
	IP   string
	name string // of the namespace, and of the router's end of the link
}

// Wrapper returns the value for Node.Wrapper or Broker.Wrapper that runs the process on the host.
func (h Host) Wrapper() []string { return []string{"nsenter", "--net=/run/netns/" + h.name} }

// AddHost returns a host with a new address.
func (w *Network) AddHost() Host {
	w.hosts++
	h := Host{IP: fmt.Sprint(subnet, ".", w.hosts), name: fmt.Sprint("host", w.hosts)}
	w.run("ip netns add %s", h.name)
	w.run("ip link add name %s up type veth peer name eth0 netns %[1]s", h.name)
	w.run("ip -n %s link set lo up", h.name)
	w.run("ip -n %s link set eth0 up", h.name)
	w.run("ip -n %s address add %s peer %s dev eth0", h.name, h.IP, Router)
	w.run("ip -n %s route add %s.0/24 via %s", h.name, subnet, Router)
	w.run("ip route add %s dev %s src %s", h.IP, h.name, Router)
	return h
}

// Drop silently drops the packets from one host to another. A selector of ip-rule(8) limits that to some of the packets.
func (w *Network) Drop(from, to Host, selector string) (heal func()) {
	rule := fmt.Sprintf("iif %s to %s %s blackhole", from.name, to.IP, selector)
	w.run("ip rule add %s", rule)
	return func() { w.run("ip rule del %s", rule) }
}

// Unplug silently drops all packets to and from a host, also those of the router. It gives both ends of the link a wrong
// hardware address for the other end, because a rule would return an error to a sender on the router.
func (w *Network) Unplug(h Host) (heal func()) {
	const nobody = "02:00:00:00:00:00"
	w.run("ip neighbour replace %s dev %s lladdr %s", h.IP, h.name, nobody)
	w.run("ip -n %s neighbour replace %s dev eth0 lladdr %s", h.name, Router, nobody)
	return func() {
		w.run("ip neighbour del %s dev %s", h.IP, h.name)
		w.run("ip -n %s neighbour del %s dev eth0", h.name, Router)
	}
}

// SecureQuorum turns on mutual TLS, which quorum ports need beyond loopback. All nodes get the same certificate.
func SecureQuorum(t testing.TB, nodes []*Node) {
	template := &x509.Certificate{Subject: pkix.Name{CommonName: "node"}}
	for _, n := range nodes {
		host, _, err := net.SplitHostPort(string(n.QuorumPort()))
		Check(t, err)
		template.IPAddresses = append(template.IPAddresses, net.ParseIP(host))
	}
	ca := ssltest.NewCA(t, "quorum")
	certificate := ca.Sign(t, template)
	config := &tls.Config{Certificates: []tls.Certificate{certificate.Certificate}, RootCAs: x509.NewCertPool()}
	config.RootCAs.AddCert(ca.Leaf)
	for _, n := range nodes {
		n.QuorumTLS = config
		n.Settings["quorum.ssl.keystore.location"], n.Settings["quorum.ssl.truststore.location"] = certificate.Keystore, ca.Truststore
	}
}

package server

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// machine has the addresses of a broker that shares its port. Its certificate names only localhost, and not 127.0.0.1.
type machine struct {
	port        int
	loopback    string
	ca          *ssltest.CA
	certificate ssltest.Certificate
}

func newMachine(t *testing.T) machine {
	ca := ssltest.NewCA(t, "ca")
	return machine{freeport.Number(), freeport.Address(), ca, ca.Sign(t, &x509.Certificate{DNSNames: []string{"localhost"}})}
}

func (m machine) public() string { return fmt.Sprint("localhost:", m.port) }

// startSidecar starts a single sidecar with the listener SSL.
func (m machine) startSidecar(t *testing.T, user int, upstreamProtocol string) *testNode {
	return startNode(t, fmt.Sprintf("data=%s listen=:%[3]d quorum.listen= sidecar.takes.port=true sidecar.broker.user=%[2]d listeners=SSL://:%d advertised.listeners=SSL://%s "+
		"ssl.keystore.location=%s upstream=%s upstream.security.protocol=%s upstream.ssl.truststore.location=%s authorization.enable=false",
		t.TempDir(), user, m.port, m.public(), m.certificate.Keystore, m.loopback, upstreamProtocol, m.ca.Truststore))
}

type hostName string

func (hostName) Network() string  { return "tcp" }
func (h hostName) String() string { return string(h) }

// startBroker waits until the address is free.
func (m machine) startBroker(t *testing.T, address string, hasTLS bool) *kfake.Cluster {
	var l net.Listener
	eventually(t, func() (err error) { l, err = net.Listen("tcp", address); return err })
	if hasTLS {
		l = tls.NewListener(l, &tls.Config{Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(m.certificate.Keystore, m.certificate.Keystore))}})
	}
	listen := func(string, string) (net.Listener, error) { return advertising{l, hostName(m.public())}, nil }
	broker := must(kfake.NewCluster(kfake.NumBrokers(1), kfake.ClusterID("one"), kfake.ListenFn(listen)))
	t.Cleanup(broker.Close)
	return broker
}

// connect waits until the broker answers on the public port, through kcoord or directly.
func (m machine) connect(t *testing.T, isKcoord bool) (nc net.Conn) {
	t.Helper()
	eventually(t, func() (err error) {
		if nc, err = tls.Dial("tcp", m.public(), &tls.Config{InsecureSkipVerify: true}); err != nil {
			return err
		}
		r, err := upstream.Identify(t.Context(), nc)
		if err == nil {
			_, err = rawclient.Do(rawclient.New(nc), &kmsg.MetadataRequest{Version: 4}, &kmsg.MetadataResponse{Version: 4})
		}
		if err = errors.Join(err, expect("kcoord answers", r.Instance != "", isKcoord)); err != nil {
			nc.Close()
		}
		return err
	})
	t.Cleanup(func() { nc.Close() })
	return nc
}

func TestPortGoesToKcoordAndBack(t *testing.T) {
	t.Parallel()
	for _, hop := range []string{"PLAINTEXT", "SSL"} {
		m := newMachine(t)
		wildcard := fmt.Sprint(":", m.port)
		broker := m.startBroker(t, wildcard, true)
		n := m.startSidecar(t, os.Geteuid(), hop)
		awaitUnmoved := func() {
			t.Helper()
			eventually(t, func() error {
				return n.serves("/readyz", "ok, but clients bypass kcoord: the broker still has the port "+m.public())
			})
			m.connect(t, false)
		}
		awaitUnmoved()
		if log := n.logged(); strings.Count(log, "still has the port") != 1 || strings.Contains(log, `"level":"error"`) {
			t.Errorf("the log before the move:\n%s", log)
		}

		broker.Close()
		broker = m.startBroker(t, m.loopback, hop == "SSL")
		m.connect(t, true) // this connection stays open
		eventually(t, func() error { return n.serves("/readyz", "ok\n") })

		broker.Close()
		m.startBroker(t, wildcard, true)
		awaitUnmoved()
	}
}

func TestPortFollowsTheBrokersFile(t *testing.T) {
	t.Parallel()
	m, folder := newMachine(t), t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(folder, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	renewed := m.ca.Sign(t, &x509.Certificate{DNSNames: []string{"localhost"}})
	write("server.properties", "ssl.keystore.location="+m.certificate.Keystore)
	n := m.startSidecar(t, os.Geteuid(), "PLAINTEXT config="+write("kcoord.yaml", "properties: server.properties\n"+
		"listener.name.ssl.ssl.keystore.location: ${properties:ssl.keystore.location}\nlistener.name.ssl.ssl.enabled.protocols: ${properties:ssl.enabled.protocols}"))
	broker := m.startBroker(t, m.loopback, false)
	restartWith := func(lines string) {
		broker.Close()
		write("server.properties", lines)
		broker = m.startBroker(t, m.loopback, false)
	}
	expectTLS := func(certificate ssltest.Certificate, version uint16) {
		t.Helper()
		eventually(t, func() error {
			state := m.connect(t, true).(*tls.Conn).ConnectionState()
			return errors.Join(expect("the certificate fits", state.PeerCertificates[0].Equal(certificate.Leaf), true), expect("version", state.Version, version))
		})
	}
	expectTLS(m.certificate, tls.VersionTLS13)

	restartWith("ssl.enabled.protocols=TLSv1.2\nssl.keystore.location=" + renewed.Keystore)
	expectTLS(renewed, tls.VersionTLS12)

	restartWith("ssl.keystore.location=/missing")
	expectFailure(t, n, "/readyz", "so it keeps its old settings")
	expectTLS(renewed, tls.VersionTLS12) // it admits no one whom the broker would refuse

	broker.Close()
	if err := os.Remove(filepath.Join(folder, "server.properties")); err != nil {
		t.Fatal(err)
	}
	broker = m.startBroker(t, m.loopback, false)
	expectFailure(t, n, "/readyz", "cannot read the broker's TLS settings, so its port stays closed")

	write("kcoord.yaml", "half: [edited") // must not hide the next mistake
	restartWith("ssl.client.auth=required\nssl.keystore.location=" + renewed.Keystore)
	expectFailure(t, n, "/readyz", "the broker has ssl.client.auth=required for listener SSL, but kcoord has none")
	eventually(t, func() error {
		nc, err := net.Dial("tcp", m.public())
		if err == nil {
			nc.Close()
		}
		return expect("the port is open", err == nil, false)
	})

	limited := "max.connections.per.ip=200\nssl.keystore.location=" + renewed.Keystore
	write("server.properties", limited)
	expectTLS(renewed, tls.VersionTLS13)
	expectFailure(t, n, "/readyz", "add 127.0.0.1:2147483647 to max.connections.per.ip.overrides")

	restartWith(limited + "\nmax.connections.per.ip.overrides=10.0.0.1:5, 127.0.0.1:2147483647")
	expectTLS(renewed, tls.VersionTLS13)
	eventually(t, func() error { return n.serves("/readyz", "ok\n") })
}

func TestForgottenEditIsNamed(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	n := m.startSidecar(t, os.Geteuid(), "PLAINTEXT")
	_, port, _ := net.SplitHostPort(m.loopback)
	for _, c := range []struct {
		address string
		hasTLS  bool
		want    string
	}{
		{m.loopback, true, "set SSL:PLAINTEXT in the line listener.security.protocol.map"},
		{m.public(), false, "but is not on " + m.loopback + ": set SSL://" + m.loopback + " in the line listeners"},
		{":" + port, false, "is open to the network"},
	} {
		broker := m.startBroker(t, c.address, c.hasTLS)
		expectFailure(t, n, "/readyz", c.want)
		broker.Close()
	}
}

// The test's user stands for another user, who listens on both ports.
func TestOtherUserGetsNothing(t *testing.T) {
	t.Parallel()
	m := newMachine(t)
	foreign := []net.Listener{must(net.Listen("tcp", m.loopback)), must(net.Listen("tcp", m.public()))}
	n := m.startSidecar(t, os.Geteuid()+1, "SSL")
	expectFailure(t, n, "/readyz", "stop the process that listens there, or correct sidecar.broker.user")
	for _, l := range foreign {
		defer l.Close()
		nc := must(l.Accept())
		if sent, err := nc.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("%s got %d bytes and %v", l.Addr(), sent, err)
		}
		nc.Close()
	}
}

// A sidecar gets the listener for replication long before its broker's next restart.
func TestBrokerKeepsItsPortForReplication(t *testing.T) {
	t.Parallel()
	m, between, behind := newMachine(t), freeport.Address(), freeport.Address()
	folder := t.TempDir()
	for name, text := range map[string]string{"server.properties": "inter.broker.listener.name=INTERNAL", "kcoord.yaml": "properties: server.properties"} {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	kept := must(net.Listen("tcp", between))
	defer kept.Close()
	m.startBroker(t, m.loopback, false)
	n := m.startSidecar(t, os.Geteuid(), fmt.Sprintf("PLAINTEXT config=%s/kcoord.yaml listeners=SSL://:%d,INTERNAL://%s "+
		"listener.security.protocol.map=INTERNAL:PLAINTEXT listener.name.internal.upstream=%s", folder, m.port, between, behind))
	m.connect(t, true)
	eventually(t, func() error {
		node, err := adminpb.NewNodeClient(n.conn).DescribeNode(t.Context(), &adminpb.DescribeNodeRequest{Condition: true})
		c := node.GetCondition()
		return errors.Join(err, expect("the port for replication", c.GetReplicationPortAtBroker(), between), expect("the other ports", len(c.GetPortsAtBroker()), 0))
	})
	eventually(t, func() error { return n.serves("/readyz", "ok\n") })

	kept.Close()
	m.startBroker(t, behind, false)
	eventually(t, func() error {
		nc, err := net.Dial("tcp", between)
		if err != nil {
			return err
		}
		defer nc.Close()
		r, err := upstream.Identify(t.Context(), nc)
		return errors.Join(err, expect("kcoord answers", r.Instance != "", true))
	})
	eventually(t, func() error { return n.serves("/readyz", "ok\n") })
}

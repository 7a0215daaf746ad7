package controller

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"io"
	"net"
	"net/url"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"
	"go.uber.org/goleak"

	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// open serves a port whose replica echoes all bytes. It also returns the listener of the service Admin.
func open(t *testing.T, o Options) (*Port, net.Listener) { return openWith(t, o, Brokers{}) }

func openWith(t *testing.T, o Options, brokers Brokers) (*Port, net.Listener) {
	o.Address, o.AuthenticationTimeout, o.Log = "127.0.0.1:0", time.Hour, zerolog.Nop()
	p, err := Listen(o)
	check(t, err)
	admin, served := p.Listener(Admin), make(chan error)
	go func() { served <- p.Serve("cluster", &fakeReplica{}, brokers) }()
	t.Cleanup(func() { check(t, errors.Join(p.Close(), <-served)) })
	return p, admin
}

// echo sends a byte to the replica at an address, and waits for it to return.
func echo(t *testing.T, from *Port, address string) error {
	conn, err := from.Dial(t.Context(), address)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, _ = conn.Write([]byte{1}) // an error fails the read too
	_, err = conn.Read(make([]byte, 1))
	return err
}

// send opens a connection without TLS and writes to it.
func send(t *testing.T, p *Port, data string) net.Conn {
	conn, err := net.Dial("tcp", p.Addr().String())
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	_, err = io.WriteString(conn, data)
	check(t, err)
	return conn
}

func withTLS(t *testing.T, settings ssl.Settings) Options {
	return Options{TLS: ssltest.Open(t, settings)}
}

func TestServices(t *testing.T) {
	for _, o := range []Options{{}, {Authorize: true}, withTLS(t, ssltest.NewCA(t, "ca").Settings(t, "node"))} {
		p, admin := open(t, o)
		check(t, echo(t, p, p.Addr().String()))
		out, accepted := net.Pipe()
		go func() {
			_ = p.Deliver(Admin, accepted) // an error fails the read too
			_, _ = io.WriteString(out, "call")
			out.Close()
		}()
		in, err := admin.Accept()
		check(t, err)
		if got, err := io.ReadAll(in); string(got) != "call" {
			t.Errorf("the service got %q, %v", got, err)
		}
		check(t, errors.Join(in.Close(), p.Close()))
		if _, err := admin.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept after Close: %v", err)
		}
	}
}

// TestOnlyLoopbackWithoutTLS reaches only its own port, even if the guard is broken.
func TestOnlyLoopbackWithoutTLS(t *testing.T) {
	for _, address := range []string{":0", "0.0.0.0:0"} {
		p, err := Listen(Options{Address: address})
		if err == nil {
			p.Close()
		}
		if !errors.Is(err, errNeedsTLS) {
			t.Errorf("listening on %s: %v", address, err)
		}
	}
	p, _ := open(t, Options{})
	// 0.0.0.0 is not a loopback address, but a connection to it goes to this machine.
	own := net.TCPAddr{IP: net.IPv4zero, Port: p.Addr().(*net.TCPAddr).Port}
	if err := echo(t, p, own.String()); !errors.Is(err, errNeedsTLS) {
		t.Errorf("connecting: %v", err)
	}
	for _, address := range []string{"192.0.2.1:1", "[2001:db8::1]:1"} {
		if err := p.checkAddress("tcp", address, nil); !errors.Is(err, errNeedsTLS) { // opens no socket
			t.Errorf("checking %s: %v", address, err)
		}
	}
}

func TestTLSIsMutual(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	settings := ca.Settings(t, "node")
	settings.ClientAuth = ssl.ClientAuthRequested
	node, _ := open(t, withTLS(t, settings))
	plain, _ := open(t, Options{})
	settings.KeystoreLocation = ssltest.NewCA(t, "ca").Issue(t, "node").Keystore
	untrusted, _ := open(t, withTLS(t, settings))
	anonymous, _ := open(t, withTLS(t, ssl.Settings{TruststoreLocation: ca.Truststore}))
	for name, other := range map[string]*Port{"no TLS": plain, "another certificate": untrusted, "no certificate": anonymous} {
		if echo(t, other, node.Addr().String()) == nil || echo(t, node, other.Addr().String()) == nil {
			t.Errorf("a node with %s was accepted", name)
		}
	}
}

func TestOnlyNodesUseServices(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	for _, tc := range []struct {
		authorize  bool
		nodes      []string
		own, other string
		isNode     bool
	}{
		{false, nil, "kc1", "kc2", true},
		{true, nil, "kc", "kc", true},
		{true, nil, "kc", "alice", false},
		{true, nil, "", "", false},
		{true, []string{"User:CN=kc2"}, "kc1", "kc2", true},
		{true, []string{"User:CN=kc2"}, "kc1", "kc1", false},
		{false, []string{"User:CN=kc2"}, "kc1", "alice", false},
	} {
		p, _ := open(t, Options{TLS: ssltest.Open(t, ca.Settings(t, tc.own)), Authorize: tc.authorize, Nodes: tc.nodes})
		other, _ := open(t, withTLS(t, ca.Settings(t, tc.other)))
		in, out := echo(t, other, p.Addr().String()), echo(t, p, other.Addr().String())
		if (in == nil) != tc.isNode || (out == nil) != tc.isNode {
			t.Errorf("%+v: accepting: %v; connecting: %v", tc, in, out)
		}
		p.SetNodes([]string{ssl.Principal(other.options.TLS.Certificate())})
		check(t, echo(t, other, p.Addr().String()))
	}
}

func TestAlternativeNameMakesANode(t *testing.T) {
	const listed = "urn:kcoord:node"
	ca := ssltest.NewCA(t, "ca")
	p, _ := open(t, Options{TLS: ssltest.Open(t, ca.Settings(t, "kc1")), Nodes: []string{"URI:" + listed}})
	for _, tc := range []struct {
		issuer *ssltest.CA
		uri    string
		isNode bool
	}{{ca, listed, true}, {ca, listed + "s", false}, {ssltest.NewCA(t, "ca"), listed, false}} {
		uri, err := url.Parse(tc.uri)
		check(t, err)
		c := tc.issuer.Sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: listed}, URIs: []*url.URL{uri}, IPAddresses: []net.IP{{127, 0, 0, 1}}})
		settings := ca.Settings(t, "other")
		settings.KeystoreLocation = c.Keystore
		other, _ := open(t, withTLS(t, settings))
		if in, out := echo(t, other, p.Addr().String()), echo(t, p, other.Addr().String()); (in == nil) != tc.isNode || (out == nil) != tc.isNode {
			t.Errorf("%s: accepting: %v; connecting: %v", tc.uri, in, out)
		}
	}
}

func TestGarbageClosesTheConnection(t *testing.T) {
	p, _ := open(t, Options{})
	for _, data := range []string{"GET / HTTP/1.1\r\n", "\x00\x00\x00\x00", "\xff\xff\xff\xff", servicePrefix + "\x63", servicePrefix + string(rune(Admin)), string(encode(&kmsg.MetadataRequest{}))} {
		if got, _ := io.ReadAll(send(t, p, data)); len(got) > 0 {
			t.Errorf("the response to %q is %q", data, got)
		}
	}
}

func TestIdleClientsDoNotLockOutNodes(t *testing.T) {
	p, _ := open(t, Options{})
	var tools, silent []net.Conn
	for range maxKafkaClients + 1 {
		conn := send(t, p, string(encode(&kmsg.ApiVersionsRequest{})))
		_, err := readFrame(conn, maxRequest)
		check(t, err)
		tools = append(tools, conn)
	}
	for range maxUnidentified + 1 {
		silent = append(silent, send(t, p, ""))
	}
	for _, oldest := range []net.Conn{tools[0], silent[0]} {
		_, _ = io.ReadAll(oldest) // returns when the port closes the connection
	}
	check(t, echo(t, p, p.Addr().String()))
}

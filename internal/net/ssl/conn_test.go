package ssl_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"runtime"
	"testing"

	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

type connectFunc func(context.Context, net.Conn, string) (net.Conn, error)

// handshake returns both ends of a new connection, or the errors of both.
func handshake(t *testing.T, server *ssl.Stores, connect connectFunc) (in *ssl.Conn, out net.Conn, err error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	defer l.Close()
	dialed, err := net.Dial("tcp", l.Addr().String())
	check(t, err)
	accepted, err := l.Accept()
	check(t, err)
	t.Cleanup(func() { dialed.Close(); accepted.Close() })
	done := make(chan error)
	go func() {
		var err error
		in, err = server.Accept(t.Context(), accepted)
		done <- err
	}()
	out, err = connect(t.Context(), dialed, l.Addr().String())
	err = errors.Join(err, <-done)
	return in, out, err
}

func as(stores *ssl.Stores, cert *tls.Certificate) connectFunc {
	return func(ctx context.Context, nc net.Conn, addr string) (net.Conn, error) {
		return stores.ConnectAs(ctx, nc, addr, cert)
	}
}

func TestClientAuth(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	alice, untrusted := ca.Issue(t, "alice"), ssltest.NewCA(t, "other").Issue(t, "alice")
	settings, client := ca.Settings(t, "server"), ssltest.Open(t, ca.Settings(t, "account"))
	for mode, want := range map[string][]string{
		ssl.ClientAuthNone:      {ssl.Anonymous, ssl.Anonymous, ssl.Anonymous},
		ssl.ClientAuthRequested: {"User:CN=alice", ssl.Anonymous, "refused"},
		ssl.ClientAuthRequired:  {"User:CN=alice", "refused", "refused"},
	} {
		settings.ClientAuth = mode
		server := ssltest.Open(t, settings)
		for i, cert := range []*tls.Certificate{&alice.Certificate, nil, &untrusted.Certificate} {
			got := "refused"
			if in, _, err := handshake(t, server, as(client, cert)); err == nil {
				got = ssl.Principal(in.Peer())
			}
			if got != want[i] {
				t.Errorf("%s, client %d: got %s, want %s", mode, i, got, want[i])
			}
		}
	}
}

func TestEndpointIdentification(t *testing.T) {
	ca, other := ssltest.NewCA(t, "ca"), ssltest.NewCA(t, "other")
	server := ssltest.Open(t, ssl.Settings{KeystoreLocation: ca.Sign(t, &x509.Certificate{DNSNames: []string{"elsewhere"}}).Keystore})
	for client, want := range map[ssl.Settings]string{
		{TruststoreLocation: ca.Truststore}:                                      "ssl.endpoint.identification.algorithm",
		{TruststoreLocation: ca.Truststore, SkipEndpointIdentification: true}:    "",
		{TruststoreLocation: other.Truststore, SkipEndpointIdentification: true}: "ssl.truststore.location",
	} {
		_, _, err := handshake(t, server, ssltest.Open(t, client).Connect)
		checkError(t, err, want)
	}
}

func TestProtocolsAndSuites(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	keystore := ca.Issue(t, "server").Keystore
	const unpreferred = "TLS_AES_256_GCM_SHA384" // on every processor
	for _, tc := range []struct {
		server, client ssl.Settings
		version        uint16
		err            string
	}{
		{version: tls.VersionTLS13},
		{client: ssl.Settings{Protocol: "TLSv1.2"}, version: tls.VersionTLS12},
		{server: ssl.Settings{EnabledProtocols: "TLSv1.2, TLSv1.1,TLSv1"}, version: tls.VersionTLS12},
		{server: ssl.Settings{EnabledProtocols: "TLSv1.3"}, client: ssl.Settings{Protocol: "TLSv1.2"}, err: "version"},
		{server: ssl.Settings{CipherSuites: "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"}, version: tls.VersionTLS12},
		{server: ssl.Settings{CipherSuites: "TLS_AES_128_GCM_SHA256,TLS_CHACHA20_POLY1305_SHA256"}, version: tls.VersionTLS13},
		{server: ssl.Settings{CipherSuites: unpreferred}, version: tls.VersionTLS13},
		{client: ssl.Settings{CipherSuites: unpreferred}, err: "is not in ssl.cipher.suites"},
		{client: ssl.Settings{CipherSuites: unpreferred, SkipEndpointIdentification: true}, err: "is not in ssl.cipher.suites"},
	} {
		tc.server.KeystoreLocation, tc.client.TruststoreLocation = keystore, ca.Truststore
		in, _, err := handshake(t, ssltest.Open(t, tc.server), ssltest.Open(t, tc.client).Connect)
		checkError(t, err, tc.err)
		if err == nil && in.ConnectionState().Version != tc.version {
			t.Errorf("%+v: got %s", tc, tls.VersionName(in.ConnectionState().Version))
		}
	}
}

// heldConn keeps the written bytes once held is not nil.
type heldConn struct {
	net.Conn
	held []byte
}

func (c *heldConn) Write(b []byte) (int, error) {
	if c.held == nil {
		return c.Conn.Write(b)
	}
	c.held = append(c.held, b...)
	return len(b), nil
}

func TestReadArrivedKeepsPartialRecords(t *testing.T) {
	stores, raw := ssltest.Open(t, ssltest.NewCA(t, "ca").Settings(t, "a")), &heldConn{}
	in, out, err := handshake(t, stores, func(ctx context.Context, nc net.Conn, addr string) (net.Conn, error) {
		raw.Conn = nc
		return stores.Connect(ctx, raw, addr)
	})
	check(t, err)
	raw.held = []byte{}
	_, err = io.WriteString(out, "hello")
	check(t, err)
	first := make([]byte, 2)
	for _, b := range raw.held {
		if n := in.ReadArrived(first); n != 0 {
			t.Fatalf("read %d bytes of a partial record", n)
		}
		_, err = raw.Conn.Write([]byte{b})
		check(t, err)
	}
	for in.ReadArrived(first) == 0 {
		runtime.Gosched()
	}
	check(t, out.Close())
	if rest, err := io.ReadAll(in); string(first)+string(rest) != "hello" || err != nil {
		t.Errorf("got %q and %q, %v", first, rest, err)
	}
}

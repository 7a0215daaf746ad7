package ssl_test

import (
	"context"
	"crypto/tls"
	"net"
	"testing"

	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

func TestListsWithUnsupportedEntries(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	keystore := ca.Issue(t, "server").Keystore
	const only256 = "TLS_AES_256_GCM_SHA384,TLS_DHE_RSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"
	for _, tc := range []struct {
		server, client ssl.Settings
		version        uint16
	}{
		{ssl.Settings{EnabledProtocols: "SSLv2Hello,SSLv3,TLSv1.2"}, ssl.Settings{Protocol: "tlsv1.2"}, tls.VersionTLS12},
		{ssl.Settings{CipherSuites: "TLS_AES_128_CCM_SHA256, TLS_AES_128_GCM_SHA256,TLS_EMPTY_RENEGOTIATION_INFO_SCSV"}, ssl.Settings{}, tls.VersionTLS13},
		{ssl.Settings{}, ssl.Settings{CipherSuites: "TLS_RSA_WITH_AES_256_CBC_SHA256,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"}, tls.VersionTLS12},
		{ssl.Settings{CipherSuites: only256}, ssl.Settings{}, tls.VersionTLS13},
		{ssl.Settings{CipherSuites: only256}, ssl.Settings{Protocol: "TLSv1.2"}, tls.VersionTLS12},
	} {
		tc.server.KeystoreLocation, tc.client.TruststoreLocation = keystore, ca.Truststore
		in, _, err := handshake(t, ssltest.Open(t, tc.server), ssltest.Open(t, tc.client).Connect)
		if err != nil || in.ConnectionState().Version != tc.version {
			t.Errorf("%+v: want %s: %v", tc, tls.VersionName(tc.version), err)
		}
	}
	_, err := ssl.Open(ssl.Settings{CipherSuites: "TLS_AES_128_GCM_SHA256,TLS_AES_256_GCM_SHA348"})
	checkError(t, err, "SHA348 is not a cipher suite")
}

// The test also guards the detail of crypto/tls on which hideUnlisted relies.
func TestListenerChoosesAListedSuite(t *testing.T) {
	keystore := ssltest.NewCA(t, "ca").Issue(t, "server").Keystore
	for _, suite := range []uint16{tls.TLS_AES_128_GCM_SHA256, tls.TLS_AES_256_GCM_SHA384, tls.TLS_CHACHA20_POLY1305_SHA256} {
		server := ssltest.Open(t, ssl.Settings{KeystoreLocation: keystore, CipherSuites: tls.CipherSuiteName(suite)})
		// The second client sends a key share only for a group that the listener lacks, so the listener asks for another.
		for retries, curves := range map[bool][]tls.CurveID{false: nil, true: {tls.MLKEM1024, tls.CurveP256}} {
			client := &tls.Config{InsecureSkipVerify: true, CurvePreferences: curves}
			expect := func(how string, c *tls.Conn) {
				t.Helper()
				if got := c.ConnectionState(); got.CipherSuite != suite || got.HelloRetryRequest != retries {
					t.Errorf("%s: got %#x and retry %t, want %#x and %t", how, got.CipherSuite, got.HelloRetryRequest, suite, retries)
				}
			}
			in, _, err := handshake(t, server, func(ctx context.Context, nc net.Conn, _ string) (net.Conn, error) {
				return nc, tls.Client(nc, client).HandshakeContext(ctx)
			})
			check(t, err)
			expect("Accept", in.Conn)

			l, err := net.Listen("tcp", "127.0.0.1:0")
			check(t, err)
			defer l.Close()
			go func() {
				if nc, err := tls.NewListener(ssl.Listen(l), server.ServerConfig()).Accept(); err == nil {
					defer nc.Close()
					_, _ = nc.Write([]byte{1})
				}
			}()
			out, err := tls.Dial("tcp", l.Addr().String(), client)
			check(t, err)
			defer out.Close()
			_, err = out.Read(make([]byte, 1))
			check(t, err)
			expect("Listen", out)
		}
	}
}

func TestUnlistedSuiteIsRefusedWithoutListen(t *testing.T) {
	server := ssltest.Open(t, ssl.Settings{KeystoreLocation: ssltest.NewCA(t, "ca").Issue(t, "server").Keystore, CipherSuites: "TLS_AES_256_GCM_SHA384"})
	l, err := tls.Listen("tcp", "127.0.0.1:0", server.ServerConfig())
	check(t, err)
	defer l.Close()
	out, err := net.Dial("tcp", l.Addr().String())
	check(t, err)
	in, err := l.Accept()
	check(t, err)
	defer in.Close()
	probed := make(chan error)
	go func() { probed <- server.Probe(t.Context(), out) }()
	checkError(t, in.(*tls.Conn).Handshake(), "is not in ssl.cipher.suites")
	checkError(t, <-probed, "is not in ssl.cipher.suites")
}

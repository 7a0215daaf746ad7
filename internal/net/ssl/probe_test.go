package ssl_test

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

func TestSelfTest(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	for suites, want := range map[string]string{
		"": "",
		"TLS_AES_256_GCM_SHA384,TLS_CHACHA20_POLY1305_SHA256": "",
		"TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA":                "",
		// Java would use the second suite. The first does not suit the key.
		"TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA384": "no cipher suite supported by both",
	} {
		for _, auth := range []string{ssl.ClientAuthNone, ssl.ClientAuthRequested, ssl.ClientAuthRequired} {
			settings := ca.Settings(t, "server")
			settings.CipherSuites, settings.ClientAuth = suites, auth
			checkError(t, ssltest.Open(t, settings).SelfTest(t.Context()), want)
		}
	}
}

// A listener logs each refused client, but not one that hangs up.
func TestProbeWithoutCertificateHangsUp(t *testing.T) {
	for _, version := range []string{"TLSv1.2", "TLSv1.3"} {
		settings := ssltest.NewCA(t, "ca").Settings(t, "server")
		settings.EnabledProtocols = version
		server := ssltest.Open(t, settings)
		_, _, err := handshake(t, server, func(ctx context.Context, nc net.Conn, _ string) (net.Conn, error) {
			if err := server.Probe(ctx, nc); err != nil {
				t.Errorf("%s: %v", version, err)
			}
			return nil, nil
		})
		if !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("%s: the listener got %v", version, err)
		}
	}
}

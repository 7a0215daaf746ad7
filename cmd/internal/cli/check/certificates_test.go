package check

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"slices"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

func checkKeystores(t *testing.T, settings ...string) []Finding {
	t.Helper()
	c := &checker{config: load(t, append(settings, "upstream=127.0.0.1:1")...)}
	c.run(t.Context(), c.keystores, c.listenersTLS)
	return c.found
}

func TestHandshakeInMemory(t *testing.T) {
	t.Parallel()
	listener := []string{"listeners=SSL://:9093", "ssl.keystore.location=" + ssltest.NewCA(t, "ca").Issue(t, "broker").Keystore}
	found := checkKeystores(t, append(listener, "ssl.cipher.suites=TLS_AES_256_GCM_SHA384,TLS_CHACHA20_POLY1305_SHA256")...)
	if slices.ContainsFunc(found, isFailure) {
		t.Errorf("a list that works fails: %v", found)
	}
	found = checkKeystores(t, append(listener, "ssl.cipher.suites=TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384,TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA384")...)
	expect(t, found, Fail, "No client can connect to listener SSL")
}

func TestAuthoritiesAreNamed(t *testing.T) {
	t.Parallel()
	old := &ssltest.CA{Certificate: new(ssltest.CA).Sign(t, &x509.Certificate{
		Subject: pkix.Name{CommonName: "old"}, IsCA: true, BasicConstraintsValid: true, NotAfter: time.Date(2020, 1, 2, 0, 0, 0, 0, time.UTC),
	})}
	keystore := old.Issue(t, "node").Keystore
	found := checkKeystores(t, "listeners=SSL://:9093", "ssl.keystore.location="+keystore, "ssl.truststore.location="+old.Truststore, "ssl.client.auth=required",
		"upstream.security.protocol=SSL", "upstream.issuer.ssl.keystore.location="+ssltest.NewCA(t, "issuer").Keystore)
	expect(t, found, Warn, "Listener SSL trusts a certificate that has expired (CN=old)")
	if slices.ContainsFunc(found, isFailure) {
		t.Errorf("an authority that Java accepts fails: %v", found)
	}
	found = checkKeystores(t, "admin.ssl.keystore.location="+keystore, "admin.ssl.truststore.location="+old.Truststore, "admin.ssl.client.auth=required")
	expect(t, found, Warn, "An authority in admin.ssl.truststore (CN=old) is valid only until 2020-01-02")
}

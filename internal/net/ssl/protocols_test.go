package ssl_test

import (
	"crypto/tls"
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
		{ssl.Settings{CipherSuites: only256}, ssl.Settings{}, tls.VersionTLS12},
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

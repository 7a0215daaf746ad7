package ssl_test

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

// authority returns a new authority with the subject CN=name. The zero parent makes it a root.
func authority(t *testing.T, parent *ssltest.CA, name string, template x509.Certificate) *ssltest.CA {
	template.Subject, template.IsCA, template.BasicConstraintsValid = pkix.Name{CommonName: name}, true, true
	return &ssltest.CA{Certificate: parent.Sign(t, &template)}
}

var (
	expired = x509.Certificate{NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(-time.Hour)}
	early   = x509.Certificate{NotBefore: time.Now().Add(24 * time.Hour), NotAfter: time.Now().Add(48 * time.Hour)}
)

func netscapeType(bits byte) []pkix.Extension {
	return []pkix.Extension{{Id: asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}, Value: []byte{3, 2, 6, bits}}}
}

// Kafka gives the same verdicts as a listener that is not kcoord's own.
func TestListenerAdmitsWhomJavaAdmits(t *testing.T) {
	root, none := ssltest.NewCA(t, "root"), new(ssltest.CA)
	old, future, oldBetween := authority(t, none, "old", expired), authority(t, none, "future", early), authority(t, root, "between", expired)
	below := oldBetween.Issue(t, "alice")
	below.Certificate.Certificate = append(below.Certificate.Certificate, oldBetween.Leaf.Raw)
	alice := func(ca *ssltest.CA, template x509.Certificate) ssltest.Certificate {
		template.Subject = pkix.Name{CommonName: "alice"}
		return ca.Sign(t, &template)
	}
	encrypts := x509.Certificate{KeyUsage: x509.KeyUsageKeyAgreement}
	pinned := alice(none, encrypts)
	const dates = "has expired or is not yet valid"
	for name, tc := range map[string]struct {
		trusted            string
		client             ssltest.Certificate
		refusal, atOwnPort string
	}{
		"an expired authority":               {old.Truststore, old.Issue(t, "alice"), "", dates},
		"an authority that is not valid yet": {future.Truststore, future.Issue(t, "alice"), "", dates},
		"a trusted, expired intermediate":    {oldBetween.Truststore, below, "", dates},
		"an expired intermediate":            {root.Truststore, below, dates, dates},
		"an expired client":                  {old.Truststore, alice(old, expired), dates, dates},
		"a client that is not valid yet":     {future.Truststore, alice(future, early), dates, dates},
		"the same name with another key":     {old.Truststore, authority(t, none, "old", expired).Issue(t, "alice"), "unknown authority", "unknown authority"},
		"a key for signatures":               {root.Truststore, alice(root, x509.Certificate{KeyUsage: x509.KeyUsageDigitalSignature}), "", ""},
		"a key for encryption":               {root.Truststore, alice(root, encrypts), `lacks digitalSignature (the certificate is for "User:CN=alice")`, ""},
		"a trusted key for encryption":       {pinned.Truststore, pinned, "", ""},
		"Netscape's type for clients":        {root.Truststore, alice(root, x509.Certificate{ExtraExtensions: netscapeType(0xc0)}), "", ""},
		"Netscape's type for servers":        {root.Truststore, alice(root, x509.Certificate{ExtraExtensions: netscapeType(0x40)}), "lacks SSL Client", ""},
	} {
		for isOwnPort, want := range map[bool]string{false: tc.refusal, true: tc.atOwnPort} {
			for _, version := range []string{"TLSv1.2", "TLSv1.3"} {
				t.Run(fmt.Sprint(name, " ", isOwnPort, " ", version), func(t *testing.T) {
					settings := root.Settings(t, "server")
					settings.TruststoreLocation, settings.IsOwnPort, settings.EnabledProtocols = tc.trusted, isOwnPort, version
					client := ssltest.Open(t, ssl.Settings{TruststoreLocation: root.Truststore})
					_, _, err := handshake(t, ssltest.Open(t, settings), as(client, &tc.client.Certificate))
					checkError(t, err, want)
				})
			}
		}
	}
}

// The listener's certificates are those that the trust manager of Java 25 accepts.
func TestKeyStoreAsTrustStore(t *testing.T) {
	t.Chdir("testdata")
	trusted := func(s ssl.Settings, file string) (string, error) {
		s.TruststoreLocation, s.TruststorePassword = file, storePassword
		stores, err := ssl.Open(s)
		if err != nil {
			return "", err
		}
		var names []string
		for _, c := range stores.Trusted() {
			names = append(names, c.Subject.CommonName)
		}
		slices.Sort(names)
		return strings.Join(names, " "), nil
	}
	listener := ssl.Settings{ClientAuth: ssl.ClientAuthRequested}
	for file, want := range map[string]string{
		"openssl.p12": "alice", "legacy.p12": "alice", "chain.p12": "alice", "other.p12": "alice other",
		"keytool.p12": "alice ca", "imported-3des.p12": "alice ca", "keytool.jks": "alice ca",
	} {
		if got, err := trusted(listener, file); got != want {
			t.Errorf("%s: a listener trusts %q (%v), want %q", file, got, err, want)
		}
	}
	_, err := trusted(listener, "imported-rc2.p12")
	checkError(t, err, "keytool -importkeystore")
	for _, s := range []ssl.Settings{{}, {ClientAuth: ssl.ClientAuthRequired, IsOwnPort: true}} {
		if got, err := trusted(s, "openssl.p12"); got != "alice ca" {
			t.Errorf("%+v replaces no listener of Kafka, but trusts %q (%v)", s, got, err)
		}
	}
}

func TestClientIgnoresTheDatesOfAnAuthority(t *testing.T) {
	old := authority(t, new(ssltest.CA), "old", expired)
	server := ssltest.Open(t, ssl.Settings{KeystoreLocation: old.Issue(t, "broker").Keystore})
	for _, skips := range []bool{false, true} {
		client := ssltest.Open(t, ssl.Settings{TruststoreLocation: old.Truststore, SkipEndpointIdentification: skips})
		_, _, err := handshake(t, server, client.Connect)
		check(t, err)
		if !client.Trusted()[0].NotAfter.Equal(old.Leaf.NotAfter) {
			t.Error("Trusted has lost the real date")
		}
	}
}

func TestDated(t *testing.T) {
	t.Chdir("testdata")
	for isOwnPort, want := range map[bool]string{false: "x.ssl.keystore:alice x.ssl.keystore:ca ", true: "x.ssl.keystore:alice x.ssl.keystore:ca x.ssl.truststore:ca "} {
		got := ""
		for _, c := range ssltest.Open(t, ssl.Settings{
			Prefix: "x.", KeystoreCertificateChain: inline(t, "\n", "ca.crt", "leaf.crt"), KeyLocation: "plain.key", TruststoreLocation: "ca.crt", IsOwnPort: isOwnPort,
		}).Dated() {
			got += c.Store + ":" + c.Subject.CommonName + " "
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestDifferences(t *testing.T) {
	ca := ssltest.NewCA(t, "ca")
	trusting := func(template x509.Certificate) ssl.Settings {
		return ssl.Settings{ClientAuth: ssl.ClientAuthRequired, TruststoreLocation: authority(t, new(ssltest.CA), "odd", template).Truststore}
	}
	const dhe = "TLS_AES_256_GCM_SHA384,TLS_DHE_RSA_WITH_AES_256_GCM_SHA384"
	for settings, want := range map[ssl.Settings]string{
		trusting(x509.Certificate{}): "",
		trusting(expired):            "has expired (CN=odd)",
		trusting(x509.Certificate{SignatureAlgorithm: x509.ECDSAWithSHA1}):                                                  "SHA-1 (CN=odd)",
		trusting(x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}}):                             "lacks clientAuth in its extended key usage (CN=odd)",
		trusting(x509.Certificate{ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}): "",
		trusting(x509.Certificate{ExtraExtensions: []pkix.Extension{{Id: asn1.ObjectIdentifier{1, 2, 3}, Critical: true}}}): "unknown critical extension (CN=odd)",

		{TruststoreLocation: trusting(expired).TruststoreLocation}: "", // it asks for no certificates

		{ClientAuth: ssl.ClientAuthRequired, TruststoreLocation: ca.Truststore, KeystoreLocation: ca.Sign(t, &x509.Certificate{SignatureAlgorithm: x509.ECDSAWithSHA1}).Keystore}: "has a certificate that is signed with SHA-1",

		{ClientAuth: ssl.ClientAuthRequired, TruststoreLocation: "testdata/keytool.p12", TruststorePassword: storePassword}: "",
		{ClientAuth: ssl.ClientAuthRequired, TruststoreLocation: "testdata/trust.p12", TruststorePassword: storePassword}:   "",

		{CipherSuites: dhe}: "kcoord lacks TLS_DHE_RSA_WITH_AES_256_GCM_SHA384",
		{CipherSuites: dhe, EnabledProtocols: "TLSv1.3"}:                           "",
		{CipherSuites: dhe + ",TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"}:           "",
		{CipherSuites: "TLS_AES_256_GCM_SHA384,TLS_EMPTY_RENEGOTIATION_INFO_SCSV"}: "",
	} {
		if !settings.HasKeystore() {
			settings.KeystoreLocation = ca.Issue(t, "server").Keystore
		}
		got := ssltest.Open(t, settings).Differences(t.Context())
		if len(got) != min(len(want), 1) || !strings.Contains(strings.Join(got, ""), want) {
			t.Errorf("%+v: got %q, want %q", settings, got, want)
		}
	}
}

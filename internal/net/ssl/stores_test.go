package ssl_test

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

// The passwords in testdata/make.sh.
const storePassword, keyPassword = "store-secret", "key-secret"

func utf16(text string) string {
	text, _ = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	return text
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// checkError expects an error that contains want, or no error if want is empty.
func checkError(t *testing.T, err error, want string) {
	t.Helper()
	if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
}

// inline returns files as the value of a property, with another text instead of line breaks.
func inline(t *testing.T, lineBreak string, files ...string) (text string) {
	for _, name := range files {
		data, err := os.ReadFile(name)
		check(t, err)
		text += strings.ReplaceAll(string(data), "\n", lineBreak)
	}
	return text
}

func TestFormats(t *testing.T) {
	t.Chdir("testdata")
	for name, s := range map[string]ssl.Settings{
		"PBES2":           {KeystoreLocation: "leaf.crt", KeyLocation: "pbes2.key"},
		"PBES1":           {KeystoreLocation: "leaf.crt", KeyLocation: "pbes1.key"},
		"traditional":     {KeystoreLocation: "leaf.crt", KeyLocation: "traditional.key"},
		"key apart":       {KeystoreLocation: "leaf.crt", KeystoreKey: inline(t, " ", "plain.key")},
		"spaces":          {KeystoreCertificateChain: inline(t, " ", "ca.crt", "leaf.crt"), KeystoreKey: inline(t, " ", "pbes1.key")},
		"joined or CRLF":  {KeystoreCertificateChain: inline(t, "", "leaf.crt", "ca.crt"), KeystoreKey: inline(t, "\r\n  ", "plain.key")},
		"Windows":         {KeystoreCertificateChain: "\ufeff" + inline(t, "\r\n", "leaf.crt"), KeystoreKey: utf16(inline(t, "\r\n", "plain.key"))},
		"openssl":         {KeystoreLocation: "openssl.p12", TruststoreLocation: "unprotected.p12"},
		"old openssl":     {KeystoreLocation: "legacy.p12", TruststoreLocation: "unprotected.p12", TruststorePassword: "changeit"},
		"keytool":         {KeystoreLocation: "keytool.p12", KeystoreType: "JKS", TruststoreLocation: "trust.p12", TruststorePassword: storePassword},
		"JKS":             {KeystoreLocation: "keytool.jks", TruststoreLocation: "trust.jks"},
		"one JKS file":    {KeystoreLocation: "keytool.jks", TruststoreLocation: "keytool.jks", TruststorePassword: storePassword},
		"one PKCS12 file": {KeystoreLocation: "keytool.p12", TruststoreLocation: "keytool.p12", TruststorePassword: storePassword},
	} {
		t.Run(name, func(t *testing.T) {
			s.KeystorePassword, s.KeyPassword, s.ClientAuth = storePassword, keyPassword, ssl.ClientAuthRequired
			if !s.HasTruststore() {
				s.TruststoreCertificates = inline(t, " ", "ca.crt")
			}
			stores := ssltest.Open(t, s)
			_, _, err := handshake(t, stores, stores.Connect)
			check(t, err)
		})
	}
}

func TestErrorsNameTheSetting(t *testing.T) {
	t.Chdir("testdata")
	const wrong = "wrong-secret"
	ca := inline(t, "\n", "ca.crt")
	for s, want := range map[ssl.Settings]string{
		{KeystoreType: "JCEKS"}:                                                      `x.ssl.keystore.type "JCEKS"`,
		{KeystoreLocation: "missing"}:                                                "x.ssl.keystore.location: open missing",
		{KeystoreLocation: "make.sh"}:                                                "x.ssl.keystore.location make.sh: there is no certificate",
		{KeystoreLocation: "leaf.crt"}:                                               "0 private keys",
		{KeystoreLocation: "trust.jks"}:                                              "0 private keys",
		{KeystoreKey: wrong}:                                                         "set x.ssl.keystore.certificate.chain",
		{KeystoreKey: wrong, KeystoreCertificateChain: ca}:                           "x.ssl.keystore.key: ",
		{KeystoreCertificateChain: wrong, KeystoreLocation: "leaf.crt"}:              "only one form",
		{KeystoreLocation: "ca.crt", KeyLocation: "plain.key"}:                       "no certificate that matches",
		{KeystoreLocation: "leaf.crt", KeyLocation: "pbes2.key"}:                     "set x.ssl.key.password",
		{KeystoreLocation: "leaf.crt", KeyLocation: "pbes1.key", KeyPassword: wrong}: "check x.ssl.key.password",
		{KeystoreLocation: "openssl.p12", KeystorePassword: wrong}:                   "check x.ssl.keystore.password",
		{KeystoreLocation: "keytool.jks", KeystorePassword: wrong}:                   "check x.ssl.keystore.password",
		{KeystoreLocation: "keytool.jks", KeystorePassword: storePassword}:           "check x.ssl.key.password",
		{TruststoreLocation: "trust.jks", TruststorePassword: wrong}:                 "check x.ssl.truststore.password",
		{TruststoreLocation: "trust.p12"}:                                            "check x.ssl.truststore.password",
		{TruststoreCertificates: ca + ca[:100]}:                                      "x.ssl.truststore.certificates: a PEM block is damaged",
		{ClientAuth: "yes"}:                                                          "x.ssl.client.auth",
		{ClientAuth: ssl.ClientAuthRequested}:                                        "set x.ssl.truststore.location",
		{Protocol: "SSLv3"}:                                                          "x.ssl.protocol",
		{EnabledProtocols: "TLSv1.1"}:                                                "x.ssl.enabled.protocols",
		{CipherSuites: "TLS_DHE_RSA_WITH_AES_128_GCM_SHA256"}:                        "x.ssl.cipher.suites: TLS_DHE_RSA_WITH_AES_128_GCM_SHA256",
		{CipherSuites: "TLS_AES_128_GCM_SHA256", EnabledProtocols: "TLSv1.2"}:        "has no suite",
	} {
		s.Prefix = "x."
		_, err := ssl.Open(s)
		checkError(t, err, want)
		if err != nil && (strings.Contains(err.Error(), "secret") || strings.Contains(err.Error(), "\n")) {
			t.Errorf("the error has a secret or several lines: %v", err)
		}
	}
}

func TestReload(t *testing.T) {
	old, renewed := ssltest.NewCA(t, "old").Settings(t, "a"), ssltest.NewCA(t, "new").Settings(t, "b")
	server, oldClient, newClient := ssltest.Open(t, old), ssltest.Open(t, old), ssltest.Open(t, renewed)
	config := server.ServerConfig()
	reload := func(wantChange bool, wantErr string, accepted, refused *ssl.Stores) {
		t.Helper()
		changed, err := server.Reload()
		checkError(t, err, wantErr)
		_, _, err = handshake(t, server, accepted.Connect)
		check(t, err)
		if _, _, err = handshake(t, server, refused.Connect); err == nil || changed != wantChange {
			t.Errorf("changed: %t; the other client got: %v", changed, err)
		}
	}
	reload(false, "", oldClient, newClient)
	check(t, os.Rename(renewed.KeystoreLocation, old.KeystoreLocation))
	check(t, os.Truncate(old.TruststoreLocation, 0))
	reload(false, "no certificate", oldClient, newClient)
	check(t, os.Rename(renewed.TruststoreLocation, old.TruststoreLocation))
	reload(true, "", newClient, oldClient)
	if c, err := config.GetConfigForClient(nil); err != nil || !c.Certificates[0].Leaf.Equal(newClient.Certificate()) {
		t.Errorf("ServerConfig has the old certificate: %v", err)
	}
}

// A template for secrets can add a line break to a store. Java ignores it.
func TestJKSWithTrailingBytes(t *testing.T) {
	file := t.TempDir() + "/trust.jks"
	data, err := os.ReadFile("testdata/trust.jks")
	check(t, err)
	check(t, os.WriteFile(file, append(data, '\n'), 0o600))
	t.Chdir("testdata")
	for _, password := range []string{"", storePassword} {
		stores := ssltest.Open(t, ssl.Settings{
			KeystoreLocation: "leaf.crt", KeyLocation: "plain.key", TruststoreLocation: file, TruststorePassword: password,
		})
		_, _, err = handshake(t, stores, stores.Connect)
		check(t, err)
	}
}

// Package ssltest creates certificates for tests, and writes them as PEM files.
package ssltest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/kcoord/kcoord/internal/net/ssl"
)

// Certificate is a certificate with its key.
type Certificate struct {
	tls.Certificate
	Keystore   string // a PEM file with the key and the certificate
	Truststore string // a PEM file with only the certificate
}

// CA is a certificate authority.
type CA struct{ Certificate }

// NewCA returns a new authority with the subject CN=name.
func NewCA(t testing.TB, name string) *CA {
	t.Helper()
	return &CA{new(CA).Sign(t, &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	})}
}

// Issue returns a certificate with the subject CN=name, for clients and for servers on loopback.
func (ca *CA) Issue(t testing.TB, name string) Certificate {
	t.Helper()
	return ca.Sign(t, &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{"localhost"}, IPAddresses: []net.IP{{127, 0, 0, 1}, net.IPv6loopback},
	})
}

// Settings returns settings for mutual TLS that trust ca and have a new certificate with the subject CN=name.
func (ca *CA) Settings(t testing.TB, name string) ssl.Settings {
	t.Helper()
	return ssl.Settings{KeystoreLocation: ca.Issue(t, name).Keystore, TruststoreLocation: ca.Truststore, ClientAuth: ssl.ClientAuthRequired}
}

// Open opens the stores or fails the test.
func Open(t testing.TB, settings ssl.Settings) *ssl.Stores {
	t.Helper()
	stores, err := ssl.Open(settings)
	check(t, err)
	return stores
}

// Sign returns a certificate with a new key. It is valid for a day, unless the template sets NotAfter. The zero CA
// returns a self-signed certificate.
func (ca *CA) Sign(t testing.TB, template *x509.Certificate) Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)
	if template.NotAfter.IsZero() {
		template.NotBefore, template.NotAfter = time.Now().Add(-time.Hour), time.Now().Add(24*time.Hour)
	}
	parent, signer := ca.Leaf, ca.PrivateKey
	if parent == nil {
		parent, signer = template, key
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, key.Public(), signer)
	check(t, err)
	keyDER, err := x509.MarshalPKCS8PrivateKey(key)
	check(t, err)
	certPEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER})
	dir := t.TempDir()
	c := Certificate{Keystore: filepath.Join(dir, "keystore.pem"), Truststore: filepath.Join(dir, "certificate.pem")}
	c.Certificate, err = tls.X509KeyPair(certPEM, keyPEM)
	check(t, err)
	check(t, os.WriteFile(c.Keystore, append(keyPEM, certPEM...), 0o600))
	check(t, os.WriteFile(c.Truststore, certPEM, 0o600))
	return c
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

package ssl_test

import (
	"bytes"
	"crypto/x509"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/kcoord/kcoord/internal/net/ssl"
	"github.com/kcoord/kcoord/internal/net/ssl/ssltest"
)

func TestIssuedCertificateHasTheClientsNames(t *testing.T) {
	client := ssltest.Open(t, ssl.Settings{KeystoreLocation: "testdata/leaf.crt", KeyLocation: "testdata/plain.key"}).Certificate()
	ca := ssltest.NewCA(t, "issuer")
	issuer, err := ssl.OpenIssuer(ssl.Settings{KeystoreLocation: ca.Keystore}, time.Hour)
	check(t, err)
	cert, err := issuer.Issue(client)
	check(t, err)
	stores := ssltest.Open(t, ca.Settings(t, "broker"))
	in, _, err := handshake(t, stores, as(stores, cert))
	check(t, err)
	got := in.Peer()
	names := got.Extensions[len(got.Extensions)-1].Value
	if got.IsCA || !bytes.Equal(got.RawSubject, client.RawSubject) || !bytes.Contains(names, []byte("alice")) {
		t.Errorf("got %+v", got)
	}
	// Java's X500Principal.getName has printed this name.
	const want = `User:2.5.4.5=#130131,1.2.840.113549.1.9.1=#1603614062,CN=alice,OU=x+UID=7,O=Müller\, \"A\" \+ B\=\#1\ ,DC=org`
	if ssl.Principal(got) != want {
		t.Errorf("got %s, want %s", ssl.Principal(got), want)
	}
}

func TestIssuedLifetime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start, ca := time.Now(), ssltest.NewCA(t, "issuer")
		client := ca.Sign(t, &x509.Certificate{NotAfter: start.Add(20 * time.Minute)}).Leaf
		issuer, err := ssl.OpenIssuer(ssl.Settings{KeystoreLocation: ca.Keystore}, 10*time.Minute)
		check(t, err)
		for _, want := range [][2]float64{{-5, 10}, {-5, 10}, {3, 18}, {3, 18}, {11, 20}, {15, 20}} {
			cert, err := issuer.Issue(client)
			check(t, err)
			if got := [2]float64{cert.Leaf.NotBefore.Sub(start).Minutes(), cert.Leaf.NotAfter.Sub(start).Minutes()}; got != want {
				t.Errorf("after %v: valid in the minutes %v, want %v", time.Since(start), got, want)
			}
			time.Sleep(4 * time.Minute) // advances the fake clock
		}
		_, err = issuer.Issue(client)
		checkError(t, err, "has expired")
	})
}

func TestIssuerReload(t *testing.T) {
	old, renewed := ssltest.NewCA(t, "old"), ssltest.NewCA(t, "new")
	alice := old.Issue(t, "alice")
	issuer, err := ssl.OpenIssuer(ssl.Settings{KeystoreLocation: old.Keystore}, time.Hour)
	check(t, err)
	for _, step := range []struct {
		file, err string
		signer    *ssltest.CA
	}{{alice.Keystore, "may not sign", old}, {renewed.Keystore, "", renewed}} {
		check(t, os.Rename(step.file, old.Keystore))
		_, err := issuer.Reload()
		checkError(t, err, step.err)
		cert, err := issuer.Issue(alice.Leaf)
		check(t, err)
		check(t, cert.Leaf.CheckSignatureFrom(step.signer.Leaf))
	}
}

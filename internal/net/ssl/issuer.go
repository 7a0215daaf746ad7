package ssl

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"
	"sync"
	"time"
)

const (
	clockSkew = 5 * time.Minute // how far the broker's clock may be behind
	maxIssued = 1024            // certificates in the cache
)

var subjectAltName = asn1.ObjectIdentifier{2, 5, 29, 17}

// Issuer signs the certificates with which kcoord connects to brokers for its clients. It is safe for concurrent use.
type Issuer struct {
	stores   *Stores
	validity time.Duration
	key      *ecdsa.PrivateKey // the key of all issued certificates; it never leaves the process

	mu     sync.Mutex
	issued map[[sha256.Size]byte]issued // by the hash of the client's certificate
}

type issued struct {
	cert, authority *tls.Certificate
	renewAt         time.Time
}

// OpenIssuer loads a certificate authority from the key store.
func OpenIssuer(settings Settings, validity time.Duration) (*Issuer, error) {
	if !settings.HasKeystore() {
		return nil, settings.errorf("the issuer has no certificate authority: set $keystore.location")
	}
	stores, err := open(settings, true)
	if err != nil {
		return nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("generate the key for issued certificates: %w", err)
	}
	return &Issuer{stores: stores, validity: validity, key: key, issued: map[[sha256.Size]byte]issued{}}, nil
}

// canSign reports whether c may sign certificates. An X.509 version 1 certificate always may, because it has no extensions that
// could forbid signing.
func canSign(c *x509.Certificate) bool {
	return c.Version == 1 || c.IsCA && (c.KeyUsage == 0 || c.KeyUsage&x509.KeyUsageCertSign != 0)
}

// Reload reads the authority again, like Stores.Reload.
func (i *Issuer) Reload() (changed bool, err error) { return i.stores.Reload() }

// Dated returns the authority's certificates, like Stores.Dated.
func (i *Issuer) Dated() []Dated { return i.stores.Dated() }

// Issue returns a certificate with the same subject and alternative names as the client's certificate. The caller must have
// verified the client's certificate. The new certificate expires no later than the client's. Issue caches it, and reuses it
// during the first half of its lifetime.
func (i *Issuer) Issue(client *x509.Certificate) (*tls.Certificate, error) {
	id, now, authority := sha256.Sum256(client.Raw), time.Now(), i.stores.current.Load().own
	i.mu.Lock()
	old := i.issued[id]
	i.mu.Unlock()
	if old.authority == authority && now.After(old.cert.Leaf.NotBefore) && now.Before(old.renewAt) {
		return old.cert, nil
	}
	cert, err := i.sign(client, authority, now)
	if err != nil {
		return nil, err
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	if len(i.issued) >= maxIssued {
		clear(i.issued)
	}
	i.issued[id] = issued{cert, authority, cert.Leaf.NotAfter.Add(-cert.Leaf.NotAfter.Sub(now) / 2)}
	return cert, nil
}

func (i *Issuer) sign(client *x509.Certificate, authority *tls.Certificate, now time.Time) (*tls.Certificate, error) {
	if now.After(client.NotAfter) {
		return nil, fmt.Errorf("the certificate of %q has expired: give the client a new one", Principal(client))
	}
	if now.After(authority.Leaf.NotAfter) {
		return nil, i.stores.settings().errorf("the certificate in $keystore.location has expired: replace it")
	}
	template := &x509.Certificate{
		RawSubject: client.RawSubject, // copy the bytes: encoding the subject again could change the principal
		NotBefore:  now.Add(-clockSkew),
		NotAfter:   slices.MinFunc([]time.Time{now.Add(i.validity), client.NotAfter, authority.Leaf.NotAfter}, time.Time.Compare),
		KeyUsage:   x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		BasicConstraintsValid: true,
	}
	for _, e := range client.Extensions {
		if e.Id.Equal(subjectAltName) {
			template.ExtraExtensions = append(template.ExtraExtensions, e)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, authority.Leaf, i.key.Public(), authority.PrivateKey)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate for %q: %w", Principal(client), err)
	}
	leaf, err := x509.ParseCertificate(der)
	if err != nil {
		return nil, fmt.Errorf("read the certificate issued for %q: %w", Principal(client), err)
	}
	return &tls.Certificate{Certificate: append([][]byte{der}, authority.Certificate...), PrivateKey: i.key, Leaf: leaf}, nil
}

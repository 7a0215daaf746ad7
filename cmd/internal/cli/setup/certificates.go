package setup

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	mathrand "math/rand/v2"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// firstFile returns the first of the paths that exists, or "".
func firstFile(paths ...string) string {
	for _, path := range paths {
		if _, err := os.Stat(path); err == nil {
			return path
		}
	}
	return ""
}

// planCertificates installs the certificate files that the operator has given. If the operator gives no new version of a file,
// the one from an earlier run stays.
func (p *Plan) planCertificates() error {
	given := func(name string) string { return filepath.Join(p.machine.folder, name) }
	host, installed := p.node.host, p.paths.own
	node := firstFile(given(nodeFile), given(strings.Split(host, ".")[0]+".pem"), installed(nodeFile))
	authority := firstFile(given(quorumCAFile), installed(quorumCAFile))
	if node == "" || authority == "" {
		return refuse(productionPage, "this folder needs %s and %s: create them with certificates.sh, and copy them here", nodeFile, quorumCAFile)
	}
	p.certificates = ssl.Settings{KeystoreLocation: node, TruststoreLocation: authority}
	certificate, err := verifyNodeCertificate(p.certificates, host)
	if err != nil {
		return refuse(quorumPage, "%s and %s are not valid for the node %s: %w: create them with certificates.sh", node, authority, host, err)
	}
	if p.isFormatted && !sharesAuthority(authority, installed(quorumCAFile)) {
		return usererror.Errorf("%s is not the authority of this quorum: run certificates.sh in the folder with the original quorum-ca.pem and quorum-ca.key", authority)
	}
	p.node.hasNodeName = slices.ContainsFunc(certificate.URIs, func(u *url.URL) bool { return u.String() == nodeName })
	p.copy(node, nodeFile)
	p.copy(authority, quorumCAFile)
	p.replaced = nil // if `kcoord check` fails later, do not restore the old node certificate and authority: they may have expired
	if p.broker.hasTLS() {
		ca := cmp.Or(p.options.CA, firstFile(installed(brokerCAFile)))
		if ca == "" {
			return usererror.Errorf("the brokers use TLS: name the authority of their certificates with --ca FILE")
		}
		if _, err := ssl.Open(ssl.Settings{TruststoreLocation: ca}); err != nil {
			return usererror.Errorf("--ca needs a PEM file with certificates: %w", err)
		}
		p.copy(ca, brokerCAFile)
	}
	account := cmp.Or(p.options.AccountCertificate, firstFile(installed(accountFile)))
	switch l := p.broker.account(); {
	case !p.broker.hasMutualTLS() && p.options.AccountCertificate != "":
		return usererror.Errorf("no listener asks for certificates: remove --account-certificate")
	case account == "" && (l.clientAuth == ssl.ClientAuthRequired || l.clientAuth != "" && l.mechanism == ""):
		return refuse(mutualTLSPage, "listener %s asks for certificates: give one for kcoord's account with --account-certificate FILE", l.name)
	case account != "" && p.broker.hasMutualTLS():
		if _, err := ssl.Open(ssl.Settings{KeystoreLocation: account}); err != nil {
			return usererror.Errorf("--account-certificate needs a PEM file with a certificate and its unencrypted key: %w", err)
		}
		p.node.hasAccountCertificate = true
		p.copy(account, accountFile)
	}
	return nil
}

// sharesAuthority reports whether two files have a certificate in common. It also returns true if the installed file is
// unreadable, so that any file may replace it.
func sharesAuthority(given, installed string) bool {
	old, err := ssl.Open(ssl.Settings{TruststoreLocation: installed})
	if err != nil {
		return true
	}
	next, err := ssl.Open(ssl.Settings{TruststoreLocation: given})
	return err == nil && slices.ContainsFunc(next.Trusted(), func(c *x509.Certificate) bool { return slices.ContainsFunc(old.Trusted(), c.Equal) })
}

func verifyNodeCertificate(files ssl.Settings, host string) (*x509.Certificate, error) {
	stores, err := ssl.Open(files)
	if err != nil {
		return nil, err
	}
	if subject := ssl.Principal(stores.Certificate()); subject != principalOf(host) {
		return nil, fmt.Errorf("the subject is %s", strings.TrimPrefix(subject, "User:"))
	}
	options := x509.VerifyOptions{DNSName: host, Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	for pool, path := range map[*x509.CertPool]string{options.Roots: files.TruststoreLocation, options.Intermediates: files.KeystoreLocation} {
		text, err := readIfExists(path)
		if err != nil {
			return nil, err
		}
		pool.AppendCertsFromPEM(text)
	}
	_, err = stores.Certificate().Verify(options)
	return stores.Certificate(), err
}

// planIssuer creates the authority that issues certificates on behalf of clients, unless it exists, and lets the broker's
// loopback listeners trust it. It returns the issuer's certificate as PEM text. Each machine has its own issuer, because kcoord
// connects clients only to its own broker.
func (p *Plan) planIssuer() (string, error) {
	path := p.paths.own(issuerFile)
	text, err := readIfExists(path)
	if err == nil && text == nil {
		text, err = newIssuer(p.node.host)
		// Whoever has the issuer's private key can impersonate any client. So the file's group, which includes the operators,
		// must not read it.
		p.install(file{path, text, int(p.kcoord.Uid), int(p.kcoord.Gid), 0o600})
	}
	if err != nil {
		return "", err
	}
	stores, err := ssl.Open(ssl.Settings{KeystoreKey: string(text), KeystoreCertificateChain: string(text)})
	if err != nil {
		return "", refuse(mutualTLSPage, "%s is damaged: %w", path, err)
	}
	issuer := stores.Certificate()
	for _, l := range p.broker.taken {
		if l.tlsValue(truststoreKey).text == "" {
			continue
		}
		store, err := p.broker.truststoreWith(l, issuer)
		if err != nil {
			return "", refuse(mutualTLSPage, "listener %s in %s: %w", l.name, p.broker.file.Name, err)
		}
		path := p.broker.loopbackTruststore(l)
		p.install(file{path, store, int(p.brokerUser.Uid), int(p.brokerUser.Gid), 0o600})
		if !slices.Contains(p.kept, path) {
			continue
		}
		kept, err := ssl.Open(ssl.Settings{TruststoreLocation: path, TruststorePassword: l.tlsValue("ssl.truststore.password").text})
		if err != nil || !slices.ContainsFunc(kept.Trusted(), issuer.Equal) {
			return "", usererror.Errorf("%s does not trust kcoord's issuer, so the broker would refuse all clients: remove the file", path)
		}
	}
	return pemText(issuer), nil
}

// issuerLifetime is long, because replacing the issuer means changing the broker's truststore.
const issuerLifetime = 20 * 365 * 24 * time.Hour

func newIssuer(host string) ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: "kcoord-issuer", OrganizationalUnit: []string{host}}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(issuerLifetime),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		return nil, err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	return append(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private}), pemText(&x509.Certificate{Raw: certificate})...), err
}

func pemText(c *x509.Certificate) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw}))
}

// truststoreWith returns a copy of a listener's trust store that also contains the issuer's certificate. The copy works with the
// broker's existing settings for the store's type and password, so init need not add a password to server.properties. Unless the
// type is PEM, the copy is PKCS12, which Java reads even if the type is JKS.
func (b *broker) truststoreWith(l listener, issuer *x509.Certificate) ([]byte, error) {
	password := l.tlsValue("ssl.truststore.password").text
	stores, err := ssl.Open(ssl.Settings{TruststoreLocation: l.tlsValue(truststoreKey).text, TruststorePassword: password, ClientAuth: ssl.ClientAuthRequired})
	if err != nil {
		return nil, err
	}
	trusted := append(slices.Clone(stores.Trusted()), issuer)
	if strings.EqualFold(b.getFor(l, "ssl.truststore.type").text, "PEM") {
		return []byte(join(trusted, "", pemText)), nil
	}
	var entries []pkcs12.TrustStoreEntry
	for i, c := range trusted {
		entries = append(entries, pkcs12.TrustStoreEntry{Cert: c, FriendlyName: strconv.Itoa(i)})
	}
	encoder := pkcs12.LegacyDES // all versions of Java read it, and the certificates are no secret
	if password == "" {
		encoder = pkcs12.Passwordless
	}
	salts := mathrand.NewChaCha8(sha256.Sum256(issuer.Raw)) // fixed seed, because a second run of init must produce the same file
	return encoder.WithRand(salts).EncodeTrustStoreEntries(entries, password)
}

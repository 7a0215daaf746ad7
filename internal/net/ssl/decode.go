package ssl

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"software.sslmate.com/src/go-pkcs12"
)

// isJKS recognizes a JKS store by its content, and ignores the configured type. Java also goes by the content, which matters
// because Kafka's default type is JKS, but keytool writes PKCS12.
func (f source) isJKS() bool { return strings.HasPrefix(f.data, "\xfe\xed\xfe\xed") }

// isPKCS12 reports whether the content starts like a long ASN.1 sequence.
func (f source) isPKCS12() bool { return len(f.data) > 1 && f.data[0] == 0x30 && f.data[1] >= 0x80 }

// decode runs a decoder and names the source in its error. The libraries panic on some damaged files, and a reload
// must survive that.
func (f source) decode(decoder func() error) (err error) {
	defer func() {
		if recover() != nil {
			err = fmt.Errorf("%s is damaged: create it again", f.name)
		}
	}()
	if err := decoder(); err != nil {
		return fmt.Errorf("%s: %w", f.name, err)
	}
	return nil
}

func (s Settings) decodeKeystore(store, separateKey source) (*tls.Certificate, error) {
	var (
		key   any
		certs []*x509.Certificate
	)
	err := store.decode(func() (err error) {
		switch {
		case store.isJKS():
			key, certs, err = s.jksKey(store.data)
		case store.isPKCS12():
			key, certs, err = s.pkcs12Key(store.data)
		default:
			certs, err = pemCertificates(store.data)
		}
		return err
	})
	if err == nil && key == nil {
		if s.KeyLocation == "" && s.KeystoreKey == "" {
			separateKey = store
		}
		err = separateKey.decode(func() (err error) {
			key, err = s.pemKey(separateKey.data)
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	own := chainOf(key, certs)
	if own == nil {
		return nil, fmt.Errorf("%s has no certificate that matches the private key: replace key and certificate together", store.name)
	}
	return own, nil
}

// chainOf returns the key with its certificate and that certificate's issuers, or nil if no certificate matches the key. certs
// may be in any order, and may include unrelated certificates.
func chainOf(key any, certs []*x509.Certificate) *tls.Certificate {
	signer, isSigner := key.(crypto.Signer)
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool {
		public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return isSigner && ok && public.Equal(signer.Public())
	})
	if i < 0 {
		return nil
	}
	own := &tls.Certificate{PrivateKey: key, Leaf: certs[i]}
	for i >= 0 {
		last := certs[i]
		own.Certificate = append(own.Certificate, last.Raw)
		certs = slices.DeleteFunc(certs, last.Equal)
		i = slices.IndexFunc(certs, func(c *x509.Certificate) bool { return bytes.Equal(c.RawSubject, last.RawIssuer) })
	}
	return own
}

func (s Settings) decodeTruststore(store source) ([]*x509.Certificate, error) {
	var certs []*x509.Certificate
	err := store.decode(func() (err error) {
		switch {
		case store.isJKS():
			certs, err = s.jksTrusted(store.data)
		case store.isPKCS12():
			certs, err = s.pkcs12Trusted(store.data)
		default:
			certs, err = pemCertificates(store.data)
		}
		if err == nil && len(certs) == 0 {
			return errors.New("there is no certificate: add one with keytool -importcert")
		}
		return err
	})
	return certs, err
}

func (s Settings) pkcs12Key(data string) (any, []*x509.Certificate, error) {
	if err := checkIterations([]byte(data), 0); err != nil {
		return nil, nil, err
	}
	key, first, others, err := pkcs12.DecodeChain([]byte(data), cmp.Or(s.KeystorePassword, s.KeyPassword))
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return nil, nil, s.errorf("the password is wrong or missing: check $keystore.password")
	} else if err != nil {
		return nil, nil, fmt.Errorf("%w: use a store with one key that has the store's password", err)
	}
	return key, append([]*x509.Certificate{first}, others...), nil
}

func (s Settings) pkcs12Trusted(data string) ([]*x509.Certificate, error) {
	if err := checkIterations([]byte(data), 0); err != nil {
		return nil, err
	}
	certs, err := pkcs12.DecodeTrustStore([]byte(data), s.TruststorePassword)
	if err == nil {
		return certs, nil
	}
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return nil, s.errorf("the password is wrong or missing: check $truststore.password")
	}
	if certs, err := pkcs12.DecodeTrustStore([]byte(data), ""); err == nil { // unprotected, like Java's cacerts
		return certs, nil
	}
	if key, first, others, err := pkcs12.DecodeChain([]byte(data), s.TruststorePassword); err == nil { // a key store can serve as a trust store
		all := append([]*x509.Certificate{first}, others...)
		if s.IsOwnPort || !s.ChecksClients() { // these admit no clients in Kafka's place, and existing set-ups rely on the key's chain
			return all, nil
		}
		return trustedByJava([]byte(data), s.TruststorePassword, key, all)
	}
	return nil, fmt.Errorf("%w: create the store with keytool -importcert, or use a PEM file", err)
}

// loadJKS reads a JKS store. The store's password is used only to verify a checksum. If no password is set, loadJKS ignores the
// checksum, as Java does.
func (s Settings) loadJKS(data, password, setting string) (keystore.KeyStore, error) {
	store := keystore.New(keystore.WithOrderedAliases(), keystore.WithCaseExactAliases())
	unread := strings.NewReader(data)
	switch err := store.Load(unread, []byte(password)); {
	case err == nil:
		return store, nil
	case err.Error() != "got invalid digest": // the library exports no error value for a wrong checksum
		return store, fmt.Errorf("%w: create the store again", err)
	case password != "":
		return store, s.errorf("the password is wrong: check $%s", setting)
	}
	// No password is set, so the checksum must be ignored. But the library always verifies it. So compute the checksum for an
	// empty password, put it in place of the stored one, and load the store again. The stored checksum is the last thing that
	// Load has read.
	const salt = "Mighty Aphrodite" // part of the format
	entries := data[:len(data)-unread.Len()-sha1.Size]
	sum := sha1.Sum([]byte(salt + entries))
	return store, store.Load(strings.NewReader(entries+string(sum[:])), nil)
}

func (s Settings) jksKey(data string) (any, []*x509.Certificate, error) {
	store, err := s.loadJKS(data, s.KeystorePassword, "keystore.password")
	if err != nil {
		return nil, nil, err
	}
	aliases := slices.DeleteFunc(store.Aliases(), store.IsTrustedCertificateEntry)
	if len(aliases) != 1 {
		return nil, nil, fmt.Errorf("there are %d private keys: use a store with one key", len(aliases))
	}
	entry, err := store.GetPrivateKeyEntry(aliases[0], []byte(cmp.Or(s.KeyPassword, s.KeystorePassword)))
	if err != nil {
		return nil, nil, s.errorf("the key cannot be decrypted (%w): check $key.password", err)
	}
	key, err := parseKey(entry.PrivateKey)
	if err != nil {
		return nil, nil, err
	}
	certs, err := jksCertificates(entry.CertificateChain)
	return key, certs, err
}

func (s Settings) jksTrusted(data string) ([]*x509.Certificate, error) {
	store, err := s.loadJKS(data, s.TruststorePassword, "truststore.password")
	if err != nil {
		return nil, err
	}
	var trusted []keystore.Certificate
	for _, alias := range store.Aliases() {
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			trusted = append(trusted, entry.Certificate)
		} else if chain, err := store.GetPrivateKeyEntryCertificateChain(alias); err == nil && len(chain) > 0 {
			trusted = append(trusted, chain[0]) // as Java does
		}
	}
	return jksCertificates(trusted)
}

func jksCertificates(entries []keystore.Certificate) ([]*x509.Certificate, error) {
	var all [][]byte
	for _, e := range entries {
		all = append(all, e.Content)
	}
	return parseCertificates(all)
}

func parseCertificates(all [][]byte) (certs []*x509.Certificate, err error) {
	for i, der := range all {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("certificate %d: %w: replace or remove it", i+1, err)
		}
		certs = append(certs, c)
	}
	return certs, nil
}

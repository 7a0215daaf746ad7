package ssl

import (
	"cmp"
	"crypto/pbkdf2"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"hash"
	"slices"

	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"
)

// In a PKCS12 key store, only an attribute tells a certificate from keytool -importcert apart from the chain of the key. Package
// pkcs12 hides the attributes, so this file reads them (RFC 7292).

var (
	plainContent     = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	trustedAttribute = asn1.ObjectIdentifier{2, 16, 840, 1, 113894, 746875, 1, 1}
)

// trustedByJava returns the certificates of a PKCS12 key store that Java trusts: the key's own, and the imported ones. The other
// arguments are the results of pkcs12.DecodeChain, which has verified the store.
func trustedByJava(store []byte, password string, key any, all []*x509.Certificate) ([]*x509.Certificate, error) {
	trusted, err := importedCertificates(store, password)
	if err != nil {
		// ToPEM knows more ciphers, and fails for the attribute of an imported certificate. So its success proves that there is none.
		if _, failure := pkcs12.ToPEM(store, password); failure != nil { //nolint:staticcheck // only its error is used
			return nil, fmt.Errorf("kcoord cannot tell which certificates Java trusts (%w): "+
				"copy the store to a new file with keytool -importkeystore of Java 17 or later, or use a separate trust store", err)
		}
	}
	if own := chainOf(key, all); own != nil {
		trusted = append(trusted, own.Leaf)
	}
	return trusted, nil
}

// typedValue is a ContentInfo or a CertBag.
type typedValue struct {
	ID    asn1.ObjectIdentifier
	Value asn1.RawValue `asn1:"tag:0,explicit"`
}

// safeBag is a key or a certificate with its attributes.
type safeBag struct {
	ID         asn1.ObjectIdentifier
	Value      asn1.RawValue  `asn1:"tag:0,explicit"`
	Attributes []bagAttribute `asn1:"set,optional"`
}

type bagAttribute struct{ ID asn1.ObjectIdentifier }

func importedCertificates(store []byte, password string) ([]*x509.Certificate, error) {
	var (
		file struct {
			Version int
			Content typedValue
		}
		content  []byte
		parts    []typedValue
		imported [][]byte
	)
	if err := cmp.Or(unmarshal(store, &file), unmarshal(file.Content.Value.Bytes, &content), unmarshal(content, &parts)); err != nil {
		return nil, err
	}
	for _, part := range parts {
		var bags []safeBag
		plain, err := decryptPart(part, password)
		if err := cmp.Or(err, unmarshal(plain, &bags)); err != nil {
			return nil, err
		}
		for _, bag := range bags {
			if !slices.ContainsFunc(bag.Attributes, func(a bagAttribute) bool { return a.ID.Equal(trustedAttribute) }) {
				continue
			}
			var certificate typedValue
			var der []byte
			if err := cmp.Or(unmarshal(bag.Value.Bytes, &certificate), unmarshal(certificate.Value.Bytes, &der)); err != nil {
				return nil, err
			}
			imported = append(imported, der)
		}
	}
	return parseCertificates(imported)
}

// unmarshal ignores the bytes after the value, such as a cipher's padding.
func unmarshal(der []byte, value any) error {
	_, err := asn1.Unmarshal(der, value)
	return err
}

func decryptPart(part typedValue, password string) (plain []byte, err error) {
	if part.ID.Equal(plainContent) {
		err = unmarshal(part.Value.Bytes, &plain)
		return plain, err
	}
	var encrypted struct {
		Version int
		Content struct {
			ID        asn1.ObjectIdentifier
			Algorithm pkix.AlgorithmIdentifier
			Data      []byte `asn1:"tag:0"`
		}
	}
	if err := unmarshal(part.Value.Bytes, &encrypted); err != nil {
		return nil, err
	}
	algorithm, data := encrypted.Content.Algorithm, encrypted.Content.Data
	if !algorithm.Algorithm.Equal(tripleDES) {
		return decryptPBES2(algorithm.Parameters.FullBytes, password, data)
	}
	var p passwordParameters
	if err := unmarshal(algorithm.Parameters.FullBytes, &p); err != nil {
		return nil, err
	}
	return p.decrypt(password, data)
}

// pbkdf2Hashes has the hash for each identifier of an HMAC. The identifier is optional.
var pbkdf2Hashes = map[string]func() hash.Hash{
	"": sha1.New, "1.2.840.113549.2.7": sha1.New, "1.2.840.113549.2.9": sha256.New, "1.2.840.113549.2.11": sha512.New,
}

var errOldCipher = errors.New("they are encrypted with an old cipher, such as RC2")

func decryptPBES2(parameters []byte, password string, data []byte) ([]byte, error) {
	var p struct {
		Derivation struct {
			ID         asn1.ObjectIdentifier
			Parameters struct {
				Salt       []byte
				Iterations int
				KeySize    int                      `asn1:"optional"`
				HMAC       pkix.AlgorithmIdentifier `asn1:"optional"`
			}
		}
		Cipher struct {
			ID asn1.ObjectIdentifier
			IV []byte
		}
	}
	if unmarshal(parameters, &p) != nil {
		return nil, errOldCipher
	}
	d := p.Derivation.Parameters
	for _, c := range []pkcs8.Cipher{pkcs8.AES128CBC, pkcs8.AES192CBC, pkcs8.AES256CBC} {
		if newHash := pbkdf2Hashes[d.HMAC.Algorithm.String()]; newHash != nil && c.OID().Equal(p.Cipher.ID) {
			key, err := pbkdf2.Key(newHash, password, d.Salt, d.Iterations, c.KeySize())
			if err != nil {
				return nil, err
			}
			return c.Decrypt(key, p.Cipher.IV, data)
		}
	}
	return nil, errOldCipher
}

package ssl

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"time"
)

var (
	keyUsage         = asn1.ObjectIdentifier{2, 5, 29, 15}
	netscapeCertType = asn1.ObjectIdentifier{2, 16, 840, 1, 113730, 1, 1}
)

// poolOf returns the pool against which peers are verified. Java ignores the dates of a trusted authority, so the pool has
// copies without them. Go still checks the dates of the peer's certificate, and of each authority in between.
func (s Settings) poolOf(trusted []*x509.Certificate) *x509.CertPool {
	if s.IsOwnPort {
		return newPool(trusted)
	}
	pool := x509.NewCertPool()
	for _, c := range trusted {
		undated := *c
		undated.NotBefore, undated.NotAfter = time.Time{}, time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)
		pool.AddCert(&undated)
	}
	return pool
}

// checkClientUsage refuses a client's certificate that is not meant for logins. Go ignores the two extensions that Java checks
// here, and the broker never sees them. Like Java, it exempts a certificate that is itself in the trust store.
func (s Settings) checkClientUsage(state tls.ConnectionState) error {
	if s.IsOwnPort || len(state.VerifiedChains) == 0 || len(state.VerifiedChains[0]) == 1 {
		return nil
	}
	var err error
	switch client := state.PeerCertificates[0]; {
	case lacksFirstBit(client, keyUsage):
		err = errors.New("its key usage lacks digitalSignature")
	case lacksFirstBit(client, netscapeCertType):
		err = errors.New("its Netscape certificate type lacks SSL Client")
	default:
		return nil
	}
	return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
}

// lacksFirstBit reports whether c has an extension with this id, whose value is not a bit string that starts with 1.
func lacksFirstBit(c *x509.Certificate, id asn1.ObjectIdentifier) bool {
	for _, e := range c.Extensions {
		if e.Id.Equal(id) {
			var bits asn1.BitString
			_, err := asn1.Unmarshal(e.Value, &bits)
			return err != nil || bits.At(0) == 0
		}
	}
	return false
}

// Dated is a certificate whose expiry makes connections fail.
type Dated struct {
	*x509.Certificate
	Store string // the setting without its last part, such as "quorum.ssl.truststore"
}

// Dated returns the key store's certificate and its authorities. It adds the trusted certificates if their dates count.
func (s *Stores) Dated() (all []Dated) {
	c := s.current.Load()
	for _, cert := range c.chain {
		all = append(all, Dated{cert, c.settings.Prefix + "ssl.keystore"})
	}
	if c.settings.IsOwnPort {
		for _, cert := range c.authorities {
			all = append(all, Dated{cert, c.settings.Prefix + "ssl.truststore"})
		}
	}
	return all
}

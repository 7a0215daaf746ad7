package ssl

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"time"
)

// suspects lists the trusted certificates for which Go may refuse a client that Java admits.
var suspects = []struct {
	matches       func(*x509.Certificate) bool
	fault, effect string
}{
	{hasExpired, "has expired", "Like Java, kcoord accepts what it has signed. But kcoord refuses a client whose own certificate has expired"},
	{hasSHA1, "is signed with SHA-1", "kcoord refuses the clients whose own certificates are signed with SHA-1"},
	{excludesClients, "lacks clientAuth in its extended key usage", "kcoord refuses its clients"},
	{func(c *x509.Certificate) bool { return len(c.UnhandledCriticalExtensions) > 0 }, "has an unknown critical extension", "kcoord refuses its clients"},
}

func hasExpired(c *x509.Certificate) bool { return time.Now().After(c.NotAfter) }

func hasSHA1(c *x509.Certificate) bool {
	return slices.Contains([]x509.SignatureAlgorithm{x509.SHA1WithRSA, x509.ECDSAWithSHA1, x509.DSAWithSHA1}, c.SignatureAlgorithm)
}

func excludesClients(c *x509.Certificate) bool {
	return len(c.ExtKeyUsage)+len(c.UnknownExtKeyUsage) > 0 &&
		!slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageClientAuth) && !slices.Contains(c.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// Differences returns the signs that a listener with these stores admits other clients than a broker with the same settings.
// Each is a text to follow the listener's name, without a final period. It cannot see the clients' own certificates.
func (s *Stores) Differences(ctx context.Context) (all []string) {
	c := s.current.Load()
	enabled, _ := c.settings.enabledVersions() // Open has checked them
	if c.protocols.lacking != nil && slices.Contains(enabled, tls.VersionTLS12) && s.selfTest(ctx, tls.VersionTLS12) != nil {
		all = append(all, fmt.Sprintf("refuses clients without TLSv1.3, because kcoord lacks %s. Add a suite of ECDHE with GCM to %sssl.cipher.suites",
			firstOf(c.protocols.lacking), c.settings.Prefix))
	}
	if !c.settings.ChecksClients() {
		return all
	}
	for _, suspect := range suspects {
		if names := subjectsOf(c.authorities, suspect.matches); names != nil {
			all = append(all, fmt.Sprintf("trusts a certificate that %s (%s). %s", suspect.fault, firstOf(names), suspect.effect))
		}
	}
	if len(c.chain) > 0 && hasSHA1(c.chain[0]) {
		all = append(all, "has a certificate that is signed with SHA-1. If the certificates of clients or other brokers are too, kcoord refuses them")
	}
	return all
}

func subjectsOf(certs []*x509.Certificate, matches func(*x509.Certificate) bool) (subjects []string) {
	for _, c := range certs {
		if matches(c) {
			subjects = append(subjects, c.Subject.String())
		}
	}
	return subjects
}

// firstOf joins the first few names, because a trust store can have hundreds.
func firstOf(names []string) string {
	const shown = 5
	if len(names) > shown {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:shown], "; "), len(names)-shown)
	}
	return strings.Join(names, "; ")
}

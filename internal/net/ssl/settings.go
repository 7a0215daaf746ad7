package ssl

import (
	"fmt"
	"slices"
	"strings"
)

// The values of ssl.client.auth.
const (
	ClientAuthNone      = "none"
	ClientAuthRequested = "requested"
	ClientAuthRequired  = "required"
)

// Settings contains Kafka's ssl.* settings. The zero value of each field selects the default.
type Settings struct {
	Prefix string // precedes "ssl." in errors, such as "upstream."

	KeystoreType             string // ssl.keystore.type: PEM, PKCS12 or JKS; the actual type is detected from the content
	KeystoreLocation         string // ssl.keystore.location
	KeystorePassword         string // ssl.keystore.password; a secret
	KeystoreKey              string // ssl.keystore.key: PEM text; a secret
	KeystoreCertificateChain string // ssl.keystore.certificate.chain: PEM text
	KeyLocation              string // ssl.key.location: a PEM file with the key, if the key store has only certificates
	KeyPassword              string // ssl.key.password; a secret

	TruststoreType         string // ssl.truststore.type: PEM, PKCS12 or JKS; the actual type is detected from the content
	TruststoreLocation     string // ssl.truststore.location
	TruststorePassword     string // ssl.truststore.password; a secret
	TruststoreCertificates string // ssl.truststore.certificates: PEM text

	Protocol         string // ssl.protocol
	EnabledProtocols string // ssl.enabled.protocols, separated by commas
	CipherSuites     string // ssl.cipher.suites: Java's names, separated by commas
	ClientAuth       string // ssl.client.auth

	// SkipEndpointIdentification is true if ssl.endpoint.identification.algorithm is set to the empty string. A server's
	// certificate must then still be trusted, but it may name any host.
	SkipEndpointIdentification bool

	// IsOwnPort is true for the admin API and the quorum. They replace no port of Kafka, so they verify certificates by Go's
	// rules instead of Java's.
	IsOwnPort bool
}

// HasKeystore reports whether a setting names a key or its certificate.
func (s Settings) HasKeystore() bool {
	return s.KeystoreLocation != "" || s.KeystoreKey != "" || s.KeystoreCertificateChain != "" || s.KeyLocation != ""
}

// HasTruststore reports whether a setting names trusted certificates.
func (s Settings) HasTruststore() bool {
	return s.TruststoreLocation != "" || s.TruststoreCertificates != ""
}

// ChecksClients reports whether a listener asks its clients for certificates.
func (s Settings) ChecksClients() bool { return s.ClientAuth != "" && s.ClientAuth != ClientAuthNone }

// errorf is like fmt.Errorf, but replaces each "$" in the format with Prefix + "ssl.".
func (s Settings) errorf(format string, args ...any) error {
	return fmt.Errorf(strings.ReplaceAll(format, "$", strings.ReplaceAll(s.Prefix, "%", "%%")+"ssl."), args...)
}

// check refuses unknown values, and settings that contradict each other.
func (s Settings) check() error {
	isType := func(t string) bool { return slices.Contains([]string{"", "PEM", "PKCS12", "JKS"}, strings.ToUpper(t)) }
	switch {
	case !isType(s.KeystoreType):
		return s.errorf("$keystore.type %q is not supported: use PEM, PKCS12 or JKS", s.KeystoreType)
	case !isType(s.TruststoreType):
		return s.errorf("$truststore.type %q is not supported: use PEM, PKCS12 or JKS", s.TruststoreType)
	case s.KeystoreLocation != "" && s.KeystoreCertificateChain != "":
		return s.errorf("$keystore.location is set together with $keystore.certificate.chain: use only one form")
	case s.KeyLocation != "" && s.KeystoreKey != "":
		return s.errorf("$key.location and $keystore.key are both set: remove one of them")
	case s.HasKeystore() && s.KeystoreLocation+s.KeystoreCertificateChain == "":
		return s.errorf("the key has no certificate: set $keystore.certificate.chain or $keystore.location")
	case s.TruststoreLocation != "" && s.TruststoreCertificates != "":
		return s.errorf("$truststore.location and $truststore.certificates are both set: remove one of them")
	case s.ChecksClients() && s.ClientAuth != ClientAuthRequested && s.ClientAuth != ClientAuthRequired:
		return s.errorf("$client.auth %q is unknown: use required, requested or none", s.ClientAuth)
	case s.ChecksClients() && !s.HasTruststore(): // the system's authorities would let in anybody who buys a certificate
		return s.errorf("client certificates cannot be checked without a trust store: set $truststore.location")
	}
	return nil
}

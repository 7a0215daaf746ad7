package ssl

// The values of ssl.client.auth.
const (
	ClientAuthNone      = "none"
	ClientAuthRequested = "requested"
	ClientAuthRequired  = "required"
)

// Settings contains Kafka's ssl.* settings. The zero value of each field selects the default.
type Settings struct {
	Prefix string // precedes "ssl." in errors, such as "upstream."

	KeystoreType             string // ssl.keystore.type: PEM, PKCS12 or JKS; "" detects it
	KeystoreLocation         string // ssl.keystore.location
	KeystorePassword         string // ssl.keystore.password; a secret
	KeystoreKey              string // ssl.keystore.key: PEM text; a secret
	KeystoreCertificateChain string // ssl.keystore.certificate.chain: PEM text
	KeyLocation              string // ssl.key.location: a PEM file with the key, if the key store has only certificates
	KeyPassword              string // ssl.key.password; a secret

	TruststoreType         string // ssl.truststore.type: PEM, PKCS12 or JKS; "" detects it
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

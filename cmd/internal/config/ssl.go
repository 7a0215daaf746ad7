package config

import (
	"slices"
	"strings"

	"github.com/kcoord/kcoord/internal/net/ssl"
)

// sslFamily defines Kafka's ssl.* settings under a prefix. The files, protocols and cipher suites are checked later, when package
// ssl opens them.
type sslFamily struct {
	prefix string
	of     func(*Config) *ssl.Settings
}

var (
	listenerSSL = sslFamily{"", func(c *Config) *ssl.Settings { return &c.ssl }}
	upstreamSSL = sslFamily{"upstream.", func(c *Config) *ssl.Settings { return &c.Account.SSL }}
	issuerSSL   = sslFamily{"upstream.issuer.", func(c *Config) *ssl.Settings { return &c.Account.Issuer }}
	quorumSSL   = sslFamily{"quorum.", func(c *Config) *ssl.Settings { return &c.Quorum.SSL }}
	adminSSL    = sslFamily{"admin.", func(c *Config) *ssl.Settings { return &c.AdminSSL }}
)

func sslKeys() []Key {
	return slices.Concat(
		listenerSSL.keys("none", "requested", "required"), upstreamSSL.keys(), issuerSSL.keystoreKeys(),
		quorumSSL.keys("required", "requested"), adminSSL.keys("none", "requested", "required"))
}

// setPrefixes gives packages ssl and login the key prefixes for their errors. It also marks kcoord's own ports.
func (c *Config) setPrefixes() {
	for _, f := range []sslFamily{upstreamSSL, issuerSSL, quorumSSL, adminSSL} {
		f.of(c).Prefix = f.prefix
	}
	c.Account.SASL.Prefix = upstreamSSL.prefix
	c.AdminSSL.IsOwnPort, c.Quorum.SSL.IsOwnPort = true, true
}

func (f sslFamily) keystoreKeys() []Key {
	p := f.prefix + "ssl."
	return []Key{
		path(p+"keystore.location", func(c *Config) *string { return &f.of(c).KeystoreLocation },
			"The key store: a file with the certificate chain and its private key."),
		storeType(p+"keystore.type", func(c *Config) *string { return &f.of(c).KeystoreType }),
		secret(p+"keystore.password", "a password or empty", func(c *Config) *string { return &f.of(c).KeystorePassword },
			"The password of a PKCS12 or JKS key store."),
		secret(p+"keystore.key", "PEM text or empty", func(c *Config) *string { return &f.of(c).KeystoreKey },
			"The private key itself, instead of a file."),
		secret(p+"keystore.certificate.chain", "PEM text or empty", func(c *Config) *string { return &f.of(c).KeystoreCertificateChain },
			"The certificate chain itself, instead of a file."),
		path(p+"key.location", func(c *Config) *string { return &f.of(c).KeyLocation },
			"A PEM file with the private key, if the key is not in the key store. Kafka does not have this setting."),
		secret(p+"key.password", "a password or empty", func(c *Config) *string { return &f.of(c).KeyPassword },
			"The password of an encrypted private key."),
	}
}

// keys returns all ssl.* keys with the family's prefix. The argument clientAuth lists the allowed values of ssl.client.auth. Only
// servers have that key, so it is left out if the list is nil.
func (f sslFamily) keys(clientAuth ...string) []Key {
	p := f.prefix + "ssl."
	keys := append(f.keystoreKeys(),
		path(p+"truststore.location", func(c *Config) *string { return &f.of(c).TruststoreLocation },
			"The trust store: a file with the certificate authorities that may sign the other side's certificate."),
		storeType(p+"truststore.type", func(c *Config) *string { return &f.of(c).TruststoreType }),
		secret(p+"truststore.password", "a password or empty", func(c *Config) *string { return &f.of(c).TruststorePassword },
			"The password of a PKCS12 or JKS trust store."),
		secret(p+"truststore.certificates", "PEM text or empty", func(c *Config) *string { return &f.of(c).TruststoreCertificates },
			"The trusted certificates themselves, instead of a file."),
		text(p+"protocol", "a TLS version or empty", func(c *Config) *string { return &f.of(c).Protocol },
			"The highest TLS version for connections that kcoord opens: `TLSv1.2` or `TLSv1.3`. Empty: `TLSv1.3`."),
		textList(p+"enabled.protocols", func(c *Config) *string { return &f.of(c).EnabledProtocols },
			"The allowed TLS versions. Empty: `TLSv1.2,TLSv1.3`."),
		textList(p+"cipher.suites", func(c *Config) *string { return &f.of(c).CipherSuites },
			"The allowed cipher suites, by Java's names. Empty: Go's defaults."),
		Key{
			Name: p + "endpoint.identification.algorithm", Default: "https", Allowed: "https or empty",
			Doc: "With `https`, the certificate of a server must name the host that kcoord connects to. Empty: it may name any host.",
			parse: func(c *Config, s string) error {
				if s != "" && !strings.EqualFold(s, "https") {
					return errValue
				}
				f.of(c).SkipEndpointIdentification = s == ""
				return nil
			},
		})
	if clientAuth == nil {
		return keys
	}
	return append(keys, choice(p+"client.auth", func(c *Config) *string { return &f.of(c).ClientAuth },
		"Whether clients need a certificate (mutual TLS). As in Kafka, a SASL_SSL listener uses only `listener.name.NAME.ssl.client.auth`.", clientAuth...))
}

func storeType(name string, field func(*Config) *string) Key {
	k := choice(name, field, "The format of the store. Empty: kcoord detects it.", "", "PEM", "PKCS12", "JKS")
	k.Allowed, k.choices = "PEM, PKCS12, JKS or empty", nil // spell out the choices, because a generated list could not show the empty one
	return k
}

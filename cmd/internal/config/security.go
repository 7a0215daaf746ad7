package config

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/cluster/login"
	"github.com/kcoord/kcoord/internal/net/ssl"
)

// Protocol is one of Kafka's security protocols.
type Protocol string

// The security protocols.
const (
	Plaintext     Protocol = "PLAINTEXT"
	SSL           Protocol = "SSL"
	SASLPlaintext Protocol = "SASL_PLAINTEXT"
	SASLSSL       Protocol = "SASL_SSL"
)

var protocols = []Protocol{Plaintext, SSL, SASLPlaintext, SASLSSL}

// HasTLS reports whether connections are encrypted.
func (p Protocol) HasTLS() bool { return p == SSL || p == SASLSSL }

// HasSASL reports whether clients log in with SASL.
func (p Protocol) HasSASL() bool { return p == SASLPlaintext || p == SASLSSL }

// Upstream describes one listener of the brokers, and kcoord's account on it.
type Upstream struct {
	Servers        []string
	Protocol       Protocol
	SSL            ssl.Settings
	Issuer         ssl.Settings // the certificate authority that signs certificates for clients
	IssuedValidity time.Duration
	SASL           login.Settings
	Spelling       Spelling // for errors

	// BrokerUser is the operating system user that must own the listening sockets at BrokerAddresses. It is empty unless
	// sidecar.broker.user is set.
	BrokerUser      string
	BrokerAddresses []string
	// Shared is the kcoord listener that takes over the broker's client port. It is set only with sidecar.takes.port. The broker
	// listens on that port until the operator moves it to the address in Servers. The field Upstream of this Listener is empty.
	Shared *Listener
}

func securityKeys() []Key {
	return slices.Concat(listenerKeys(), accountKeys(), []Key{
		duration("upstream.issuer.validity.ms", 600_000, 1_000, maxInt32, func(c *Config) *time.Duration { return &c.Account.IssuedValidity },
			"How long a certificate that kcoord issues for a client is valid."),
		choice("authorization.enable", func(c *Config) *string { return &c.authorization },
			"Whether kcoord asks the broker for a client's rights before it answers. `auto` is `true` if a listener or an upstream uses TLS or SASL. "+
				"Otherwise it is `true` until the brokers say that they have no authorizer. For `dev`, `auto` is `false`.", "auto", "true", "false"),
		duration("authorization.cache.allow.ms", 30_000, 0, maxInt32, func(c *Config) *time.Duration { return &c.AllowFor },
			"How long a connection remembers that it has a right. It forgets the right earlier if an ACL changes."),
		duration("authorization.cache.deny.ms", 1_000, 0, maxInt32, func(c *Config) *time.Duration { return &c.DenyFor },
			"How long a connection remembers that it lacks a right."),
		duration("authentication.timeout.ms", 10_000, 1, maxInt32, func(c *Config) *time.Duration { return &c.AuthenticationTimeout },
			"How long a new client may take for the TLS handshake, and again for the SASL login."),
		{
			Name: "sasl.server.max.receive.size", Default: "524288", Literal: true, parse: parseMaxSASLBytes,
			Allowed: allowed(1, maxInt32, "") + ", or -1 for no limit",
			Doc:     "The largest request in bytes before a client has logged in.",
		},
		path("admin.tokens.file", func(c *Config) *string { return &c.AdminTokens },
			"The file with the admin API's tokens, one `ROLE NAME TOKEN-HASH` per line. If it has a token with the role `write`, or if `admin` is not on loopback, each call needs a token. `kcoord token create` adds one. Changes to the file apply within seconds."),
	})
}

func parseMaxSASLBytes(c *Config, s string) error {
	n, err := number(s)
	if n == -1 {
		n = maxInt32
	}
	if err != nil || n < 1 || n > maxInt32 {
		return errValue
	}
	c.MaxSASLBytes = int(n)
	return nil
}

// oauthHandler is the Java class that gets tokens from sasl.oauthbearer.token.endpoint.url.
const oauthHandler = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler"

// unsecuredHandler is Kafka's default, which creates tokens without a signature.
const unsecuredHandler = "org.apache.kafka.common.security.oauthbearer.internals.unsecured.OAuthBearerUnsecuredLoginCallbackHandler"

func accountKeys() []Key {
	const sasl, oauth = "upstream.sasl.", "upstream.sasl.oauthbearer."
	return []Key{
		choice("upstream.security.protocol", func(c *Config) *Protocol { return &c.Account.Protocol },
			"The security protocol of the brokers' listener.", protocols...),
		text(sasl+"mechanism", "a mechanism or empty", func(c *Config) *string { return &c.Account.SASL.Mechanism },
			"How kcoord's own account logs in: `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512`, `OAUTHBEARER`, `GSSAPI` or `AWS_MSK_IAM`. Clients can use every mechanism of the broker."),
		secret(sasl+"jaas.config", "a JAAS entry or empty", func(c *Config) *string { return &c.Account.SASL.JAASConfig },
			"The account's login, as for a Java client. A reload applies only a new secret. Another user needs a restart."),
		text(sasl+"username", "a name or empty", func(c *Config) *string { return &c.Account.SASL.Username },
			"The account's name, instead of a JAAS entry."),
		secret(sasl+"password", "a password or empty", func(c *Config) *string { return &c.Account.SASL.Password },
			"The account's password, instead of a JAAS entry."),
		text(sasl+"kerberos.service.name", "a name or empty", func(c *Config) *string { return &c.Account.SASL.KerberosServiceName },
			"The brokers' Kerberos service. Empty means `kafka`."),
		text(sasl+"kerberos.principal", "a principal or empty", func(c *Config) *string { return &c.Account.SASL.KerberosPrincipal },
			"The account's principal, instead of a JAAS entry."),
		path(sasl+"kerberos.keytab", func(c *Config) *string { return &c.Account.SASL.KerberosKeytab },
			"The account's keytab, instead of a JAAS entry."),
		text(sasl+"client.callback.handler.class", "a class or empty", func(c *Config) *string { return &c.Account.SASL.ClientCallbackHandler },
			"For `AWS_MSK_IAM` and `GSSAPI`, it must be empty or the mechanism's standard class."),
		text(oauth+"token.endpoint.url", "a URL or empty", func(c *Config) *string { return &c.Account.SASL.TokenEndpointURL },
			"Where the account gets its OAuth tokens."),
		text(oauth+"client.credentials.client.id", "an id or empty", func(c *Config) *string { return &c.Account.SASL.ClientID },
			"The client id for the token endpoint."),
		secret(oauth+"client.credentials.client.secret", "a secret or empty", func(c *Config) *string { return &c.Account.SASL.ClientSecret },
			"The client secret for the token endpoint."),
		text(oauth+"scope", "a scope or empty", func(c *Config) *string { return &c.Account.SASL.Scope },
			"The scope of the requested tokens."),
		boolean(oauth+"header.urlencode", false, func(c *Config) *bool { return &c.Account.SASL.URLEncodeHeader },
			"Whether kcoord URL-encodes the client id and the secret for the token endpoint."),
		{
			Name: sasl + "login.callback.handler.class", Allowed: "Kafka's OAuthBearerLoginCallbackHandler or empty; for Amazon MSK, use the mechanism AWS_MSK_IAM",
			Doc: "Has no effect. kcoord accepts it so that you can copy the OAuth settings of a Java client.",
			parse: func(_ *Config, s string) error {
				if s != "" && s != unsecuredHandler && strings.Replace(s, ".secured.", ".", 1) != oauthHandler {
					return errValue
				}
				return nil
			},
		},
	}
}

// needsAuthorization evaluates authorization.enable. Without an upstream, the broker is embedded and has no ACLs.
func (c *Config) needsAuthorization() bool {
	if c.authorization != "auto" {
		return c.authorization == "true"
	}
	return c.hasTLSOrSASL()
}

// IsSecured reports whether the settings show that not everyone may see the cluster's groups and topics.
func (c *Config) IsSecured() bool { return c.Authorize || c.hasTLSOrSASL() }

func (c *Config) hasTLSOrSASL() bool {
	isSecured := func(l Listener) bool { return l.Protocol != Plaintext || l.Upstream.Protocol != Plaintext }
	return c.Upstream != "" && (c.Account.Protocol != Plaintext || slices.ContainsFunc(c.Listeners, isSecured))
}

// AuthorizesIfNeeded reports whether kcoord checks rights only if the broker has an authorizer.
func (c *Config) AuthorizesIfNeeded() bool {
	return c.authorization == "auto" && c.Upstream != "" && !c.Authorize
}

func (c *Config) checkAdminSSL() error {
	if s := c.AdminSSL; !s.HasKeystore() && (s.ChecksClients() || s.HasTruststore()) {
		return errors.New("config: mutual TLS for the admin API needs a key store: set admin.ssl.keystore.location")
	}
	return nil
}

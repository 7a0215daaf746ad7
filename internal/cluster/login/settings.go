// Package login turns the SASL settings of a Kafka client into a mechanism with which kcoord logs in to the brokers.
// Errors name settings and options, but never contain a password or a token.
package login

import (
	"maps"
	"strings"
)

// Settings are the sasl.* settings of a Kafka client. The comments give their keys.
type Settings struct {
	Prefix string // precedes the keys in errors, such as "upstream."

	Mechanism  string // sasl.mechanism
	JAASConfig string // sasl.jaas.config, a secret
	Username   string // sasl.username
	Password   string // sasl.password, a secret

	TokenEndpointURL string // sasl.oauthbearer.token.endpoint.url
	ClientID         string // sasl.oauthbearer.client.credentials.client.id
	ClientSecret     string // sasl.oauthbearer.client.credentials.client.secret, a secret
	Scope            string // sasl.oauthbearer.scope
	URLEncodeHeader  bool   // sasl.oauthbearer.header.urlencode

	KerberosServiceName string // sasl.kerberos.service.name
	KerberosPrincipal   string // sasl.kerberos.principal
	KerberosKeytab      string // sasl.kerberos.keytab

	ClientCallbackHandler string // sasl.client.callback.handler.class
}

// MechanismName returns the mechanism in upper case, or "" if it is missing. Settings for Kerberos need not name GSSAPI,
// because that is the default of Kafka's clients.
func (s Settings) MechanismName() string {
	hasKerberosKeys := s.KerberosServiceName != "" || s.KerberosPrincipal != "" || s.KerberosKeytab != ""
	hasOtherLogin := s.Username != "" || s.JAASConfig != ""
	if s.Mechanism == "" && (hasKerberosKeys && !hasOtherLogin || strings.Contains(s.JAASConfig, "Krb5LoginModule")) {
		return "GSSAPI"
	}
	return strings.ToUpper(s.Mechanism)
}

// IsSameUser reports whether two settings are equal apart from their secrets. If a JAAS entry cannot be parsed, its options are
// not compared. Mechanism reports that error.
func (s Settings) IsSameUser(other Settings) bool {
	mine, myErr := s.publicOptions()
	theirs, theirErr := other.publicOptions()
	return s.withoutSecrets() == other.withoutSecrets() && (myErr != nil || theirErr != nil || maps.Equal(mine, theirs))
}

func (s Settings) withoutSecrets() Settings {
	s.Prefix, s.Mechanism, s.JAASConfig, s.Password, s.ClientSecret = "", s.MechanismName(), "", "", ""
	return s
}

// publicOptions returns the options of the JAAS entry without its secrets.
func (s Settings) publicOptions() (map[string]string, error) {
	options, err := parseJAAS(s.JAASConfig)
	if strings.EqualFold(options["tokenauth"], "true") { // the username is a delegation token's id, which changes with each new token
		delete(options, "username")
	}
	for _, secret := range []string{"password", "clientSecret", "awsRoleAccessKeyId", "awsRoleSecretAccessKey", "awsRoleSessionToken"} {
		delete(options, secret)
	}
	return options, err
}

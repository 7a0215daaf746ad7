package config

import (
	"cmp"
	"slices"
	"strings"
)

// clientAlias is a key of librdkafka that Java's clients lack.
type clientAlias struct {
	name string
	key  string // the key of a Java client that it sets
	// rivals are other keys that set the same thing as the field key. If that key or a rival has a value, kcoord ignores the
	// alias. That happens in a file that is written for both Java and librdkafka.
	rivals []string
	// options converts the alias's value into the options of a JAAS entry. It is used only if the field key is jaasKey.
	options func(value string) string
}

const (
	serversKey     = "bootstrap.servers"
	protocolKey    = "security.protocol"
	jaasKey        = "sasl.jaas.config"
	authorityAlias = "ssl.ca.location"
)

var clientAliases = []clientAlias{
	{name: "metadata.broker.list", key: serversKey},
	{name: authorityAlias, key: "ssl.truststore.location", rivals: []string{"ssl.truststore.certificates"}},
	{name: "ssl.ca.pem", key: "ssl.truststore.certificates", rivals: []string{"ssl.truststore.location"}},
	{name: "ssl.certificate.location", key: "ssl.keystore.location", rivals: []string{"ssl.keystore.certificate.chain", "ssl.keystore.key"}},
	{name: "ssl.certificate.pem", key: "ssl.keystore.certificate.chain", rivals: []string{"ssl.keystore.location"}},
	{name: "ssl.key.pem", key: "ssl.keystore.key", rivals: []string{"ssl.keystore.location", "ssl.key.location"}},
	{name: "sasl.mechanisms", key: "sasl.mechanism"},
	{name: "sasl.oauthbearer.client.id", key: "sasl.oauthbearer.client.credentials.client.id"},
	{name: "sasl.oauthbearer.client.secret", key: "sasl.oauthbearer.client.credentials.client.secret"},
	{name: "sasl.oauthbearer.extensions", key: jaasKey, options: extensionOptions},
	{name: "sasl.oauthbearer.config", key: jaasKey, options: unsecuredTokenOptions},
	{name: "https.ca.location", key: jaasKey, options: func(path string) string { return jaasOption("ssl.truststore.location", path) }},
	{name: "https.ca.pem", key: jaasKey, options: func(pem string) string { return jaasOption("ssl.truststore.certificates", pem) }},
}

// meaningOf finds the setting of kcoord's account that a key in a client's file stands for. If there is none, it returns a
// clientAlias with an empty key. meaningOf also accepts kcoord's own keys with the prefix "upstream.".
func meaningOf(name string) clientAlias {
	if i := slices.IndexFunc(clientAliases, func(a clientAlias) bool { return a.name == name }); i >= 0 {
		return clientAliases[i]
	}
	key := strings.TrimPrefix(name, accountPrefix)
	if byName[accountPrefix+key] == nil || strings.HasPrefix(key, "issuer.") {
		key = ""
	}
	return clientAlias{name: name, key: key}
}

// javaValue translates the values that only librdkafka knows.
func (a clientAlias) javaValue(value string) string {
	switch word := strings.TrimSpace(value); {
	case strings.HasSuffix(a.name, ".ca.location") && word == "probe", // librdkafka's "probe" means the system's certificate authorities
		a.key == "ssl.endpoint.identification.algorithm" && strings.EqualFold(word, "none"):
		return ""
	case a.key == serversKey:
		servers := strings.Fields(strings.ReplaceAll(value, ",", " "))
		for i, server := range servers {
			if !strings.Contains(WithoutScheme(server), ":") {
				servers[i] += ":9092"
			}
		}
		return strings.Join(servers, ",")
	}
	return value
}

var jaasEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func jaasOption(name, value string) string {
	return " " + strings.TrimSpace(name) + `="` + jaasEscapes.Replace(strings.TrimSpace(value)) + `"`
}

// extensionOptions converts a list such as logicalCluster=a,identityPoolId=b.
func extensionOptions(list string) (options string) {
	for _, pair := range split(list, ",") {
		name, value, _ := strings.Cut(pair, "=")
		options += jaasOption("extension_"+name, value)
	}
	return options
}

// unsecuredTokenOptions converts librdkafka's sasl.oauthbearer.config to the options of a JAAS entry. The value describes an
// unsigned token, such as "principal=admin scope=a,b".
func unsecuredTokenOptions(description string) (options string) {
	values := map[string]string{}
	for pair := range strings.FieldsSeq(description) {
		name, value, _ := strings.Cut(pair, "=")
		values[name] = value
		if strings.HasPrefix(name, "extension_") {
			options += jaasOption(name, value)
		}
	}
	if principal := values["principal"]; principal != "" {
		claim := cmp.Or(values["principalClaimName"], "sub")
		options += jaasOption("unsecuredLoginPrincipalClaimName", claim) + jaasOption("unsecuredLoginStringClaim_"+claim, principal)
	}
	if scope := values["scope"]; scope != "" {
		options += jaasOption("unsecuredLoginListClaim_"+cmp.Or(values["scopeClaimName"], "scope"), ","+scope)
	}
	return options + jaasOption("unsecuredLoginLifetimeSeconds", values["lifeSeconds"])
}

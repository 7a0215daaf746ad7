package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestYAMLFollowsKeysOfTheBroker(t *testing.T) {
	properties := withProviders(t, "ssl.keystore.password=${env:A}\nssl.key.password=${vault:a:b}\nlog.dirs=SECRET\n")
	for line, want := range map[string]string{
		"upstream.sasl.password: ${properties:ssl.keystore.password}":                 "from-variable <nil>",
		"upstream.sasl.password: a${properties:ssl.keystore.password}b":               "a${properties:ssl.keystore.password}b <nil>",
		"upstream.sasl.password: ${properties:ssl.key.password}":                      "cannot run com.example.Vault",
		"upstream.sasl.password: ${properties:ssl.other}":                             "line 1 refers to ssl.other, but no properties file sets that key",
		"upstream.sasl.password: ${properties:listener.name.a.ssl.keystore.password}": "from-variable <nil>",
		"ssl.cipher.suites: ${properties:listener.name.a.ssl.cipher.suites}":          "<nil>",
		"group.max.size: ${properties:log.dirs}":                                      `group.max.size = "${properties:log.dirs}"`,
	} {
		c, err := Load(Sources{YAML: write(t, t.TempDir(), "kcoord.yaml", line), Properties: properties, Env: []string{"A=from-variable"}})
		if got := fmt.Sprintf("%s %v", c.Account.SASL.Password, err); !strings.Contains(got, want) || strings.Contains(got, "SECRET") {
			t.Errorf("%s: got %q, want %q", line, got, want)
		}
	}
}

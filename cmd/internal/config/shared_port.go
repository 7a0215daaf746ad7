package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/ssl"
)

// A sidecar on its broker's port ends the clients' TLS, so the broker's settings for TLS have an effect only through kcoord.

const clientAuthKey = "ssl.client.auth"

// clientAuths is sorted by strictness.
var clientAuths = []string{ssl.ClientAuthNone, ssl.ClientAuthRequested, ssl.ClientAuthRequired}

// CheckClientAuth fails if the settings of a broker ask the clients of its listener name for more than l does.
func (l Listener) CheckClientAuth(name string, broker map[string]string) error {
	auth := broker[listenerPrefix+strings.ToLower(name)+"."+clientAuthKey]
	if l.Protocol == SSL { // KIP-684
		auth = cmp.Or(auth, broker[clientAuthKey])
	}
	auth = strings.ToLower(strings.TrimSpace(auth))
	if l.Protocol.HasTLS() && slices.Index(clientAuths, auth) > max(0, slices.Index(clientAuths, l.SSL.ClientAuth)) {
		return fmt.Errorf("the broker has %s=%s for listener %s, but kcoord does not", clientAuthKey, auth, name)
	}
	return nil
}

func isClientAuth(key string) bool { return strings.HasSuffix(key, clientAuthKey) }

// clientAuthsIn returns the values of ssl.client.auth in the properties file, by their keys.
func clientAuthsIn(all []Setting) map[string]string {
	values := map[string]string{}
	for _, s := range all {
		if s.properties && isClientAuth(s.Key) {
			values[s.Key] = s.Value
		}
	}
	return values
}

// FollowTLS returns c with the values that next has for the listeners' settings ssl.*, if they follow the broker's file.
func (c Config) FollowTLS(next Config) (Config, error) {
	merged := maps.Clone(c.settings)
	for key, s := range c.settings {
		if k, _ := findKey(key); strings.HasPrefix(k.Name, "ssl.") && reference.MatchString(s.written) && next.settings[key].written == s.written {
			merged[key] = next.settings[key]
		}
	}
	running, err := newConfig(merged, c.WatchesOnly)
	running.Ignored, running.Unsupported, running.Warnings = c.Ignored, c.Unsupported, c.Warnings
	return running, err
}

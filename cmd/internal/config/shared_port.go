package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/api/ssl"
)

// A sidecar on its broker's port ends the clients' TLS, and hides their addresses. So the broker's settings for both have an effect
// only through kcoord.

const clientAuthKey, perIPKey, overridesKey = "ssl.client.auth", "max.connections.per.ip", "max.connections.per.ip.overrides"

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

// CheckLoopbackLimit fails if the settings of a moved broker count all clients of l as one host.
func (l Listener) CheckLoopbackLimit(broker map[string]string) error {
	limit, _ := strconv.Atoi(strings.TrimSpace(broker[perIPKey])) // 0 if it is not set
	loopback, _ := parseAddress(l.Upstream.Servers[0])            // it was checked before
	hasOverride := slices.ContainsFunc(split(broker[overridesKey], ","), func(entry string) bool {
		return strings.HasPrefix(entry, loopback.Host+":") || strings.HasPrefix(entry, "localhost:")
	})
	if limit == 0 || limit == maxInt32 || hasOverride {
		return nil
	}
	return fmt.Errorf("the broker accepts only %d connections from all clients together, because they come from %s: "+
		"add %[2]s:%d to the line %s of server.properties, and restart the broker", limit, loopback.Host, maxInt32, overridesKey)
}

func concernsSharedPort(key string) bool {
	return strings.HasSuffix(key, clientAuthKey) || key == perIPKey || key == overridesKey
}

// sharedPortValues returns the values in the properties file that the checks above need.
func sharedPortValues(all []Setting) map[string]string {
	values := map[string]string{}
	for _, s := range all {
		if s.properties && concernsSharedPort(s.Key) {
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

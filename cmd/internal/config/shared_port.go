package config

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/internal/net/ssl"
)

// A sidecar that has taken its broker's port terminates the clients' TLS, and hides their addresses from the broker. So the
// broker's settings for TLS and for client addresses take effect only if kcoord applies them.

const clientAuthKey, perIPKey, overridesKey = "ssl.client.auth", "max.connections.per.ip", "max.connections.per.ip.overrides"

// clientAuths is sorted by strictness.
var clientAuths = []string{ssl.ClientAuthNone, ssl.ClientAuthRequested, ssl.ClientAuthRequired}

// CheckClientAuth fails if the broker's listener with this name has a stricter ssl.client.auth than l.
func (l Listener) CheckClientAuth(name string, broker map[string]string) error {
	auth := broker[listenerPrefix+strings.ToLower(name)+"."+clientAuthKey]
	if l.Protocol == SSL { // only an SSL listener falls back to the general key; a SASL_SSL listener does not (KIP-684)
		auth = cmp.Or(auth, broker[clientAuthKey])
	}
	auth = strings.ToLower(strings.TrimSpace(auth))
	if l.Protocol.HasTLS() && slices.Index(clientAuths, auth) > max(0, slices.Index(clientAuths, l.SSL.ClientAuth)) {
		return fmt.Errorf("the broker has %s=%s for listener %s, but kcoord does not", clientAuthKey, auth, name)
	}
	return nil
}

// CheckLoopbackLimit fails if a broker that has moved to loopback limits the connections per address, and has no override for
// loopback. All clients of l come from that address, so they would share one limit.
func (l Listener) CheckLoopbackLimit(broker map[string]string) error {
	limit := strings.TrimSpace(broker[perIPKey])
	loopback, _ := parseAddress(l.Upstream.Servers[0]) // it was checked before
	hasOverride := slices.ContainsFunc(split(broker[overridesKey], ","), func(entry string) bool {
		return strings.HasPrefix(entry, loopback.Host+":") || strings.HasPrefix(entry, "localhost:")
	})
	if limit == "" || limit == strconv.Itoa(maxInt32) || hasOverride {
		return nil
	}
	return fmt.Errorf("the broker accepts only %s connections from all clients together, because they come from %s: "+
		"add %[2]s:%d to the line %s of server.properties, and restart the broker", limit, loopback.Host, maxInt32, overridesKey)
}

// MoveFile is the name of the file with the lines that move a broker behind its sidecar. It lies beside kcoord's own settings.
const MoveFile = "move.properties"

// BrokersFile is the present content of the properties file.
type BrokersFile struct {
	Values   map[string]string
	settings []Setting
}

// ReadBrokersFile reads the broker's properties file again. It does not read kcoord's own file, so that a mistake there cannot
// hide a change of the broker's settings. The result is empty if no properties file is configured.
func (c Config) ReadBrokersFile() (f BrokersFile, err error) {
	if c.propertiesFile == "" {
		return f, nil
	}
	used := []string{perIPKey, overridesKey, "inter.broker.listener.name", "security.inter.broker.protocol"}
	for _, s := range c.followedTLS() {
		used = append(used, referencedKeys(s)...)
	}
	f.settings, err = textReader{isLenient: true}.readProperties(c.propertiesFile, os.Environ(), func(key string) bool {
		return slices.Contains(used, key) || strings.HasSuffix(key, clientAuthKey)
	})
	moved, _ := textReader{}.readProperties(c.moveFile, nil, func(string) bool { return false }) // only kcoord init writes this file
	f.Values = map[string]string{}
	for _, s := range slices.Concat(f.settings, moved) {
		f.Values[s.Key] = s.Value
	}
	return f, err
}

// followedTLS returns the listeners' ssl.* settings that take their values from the properties file. Each returned value is the
// unresolved reference.
func (c Config) followedTLS() (all []Setting) {
	for key, s := range c.settings {
		if k, _ := findKey(key); strings.HasPrefix(k.Name, "ssl.") && reference.MatchString(s.written) {
			s.Key, s.Value = key, s.written
			all = append(all, s)
		}
	}
	return all
}

// FollowTLS returns a copy of c with updated ssl.* settings. Each one that refers to a key in the broker's properties file gets
// that key's value from f.
func (c Config) FollowTLS(f BrokersFile) (Config, error) {
	merged, followed := maps.Clone(c.settings), c.followedTLS()
	followReferences(followed, f.settings)
	for _, s := range followed {
		merged[s.Key] = s
	}
	running, err := newConfig(merged, c.WatchesOnly)
	running.Ignored, running.Unsupported, running.Warnings = c.Ignored, c.Unsupported, c.Warnings
	return running, err
}

package config

import (
	"maps"
	"os"
	"slices"
	"strings"
)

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
	used := []string{perIPKey, overridesKey, protocolsKey, "inter.broker.listener.name", "security.inter.broker.protocol"}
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

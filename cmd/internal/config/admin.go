package config

import (
	"fmt"
	"slices"
	"strings"
)

// LoadAdmin reads only the settings admin and admin.*, for a command that calls the admin API. So a mistake in another
// setting does not cut the operator off from a running kcoord.
func LoadAdmin(sources Sources) (Config, error) {
	all, _, _, err := sources.settings(textReader{isLenient: true})
	if err != nil {
		return Config{}, err
	}
	var c Config
	for _, s := range all {
		k, name := findKey(s.Key)
		isUnknown := s.err != nil || s.unresolved != "" // skip an admin.* value that cannot be resolved: it may be a password that only the server can read
		if k == nil || name != "admin" && (!strings.HasPrefix(name, "admin.") || isUnknown) {
			continue
		}
		if err := k.apply(&c, s); err != nil {
			return Config{}, err
		}
	}
	c.Warnings = warnOfAdminVariable(all)
	return c, nil
}

// warnOfAdminVariable warns if KCOORD_ADMIN overrides a different address in a file. Operators export that variable for the
// commands. They may not expect it to change the address on which a server listens, or to win over --config.
func warnOfAdminVariable(all []Setting) []string {
	set := slices.DeleteFunc(slices.Clone(all), func(s Setting) bool { return s.Key != "admin" })
	if len(set) < 2 {
		return nil
	}
	lost, won := set[len(set)-2], set[len(set)-1]
	if won.variable() == "" || !lost.isFromFile || strings.TrimSpace(won.Value) == strings.TrimSpace(lost.Value) {
		return nil
	}
	k := byName["admin"]
	return []string{fmt.Sprintf("%s=%s overrides admin = %q %s: to use the file's address, unset the variable", won.variable(), k.shown(won.Value), k.shown(lost.Value), lost.Source)}
}

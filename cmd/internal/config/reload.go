package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Change is a setting whose value has changed.
type Change struct {
	Key       string
	Old, New  string // secrets are hidden
	Source    string // where the new value was set; "" if it is the default
	Effective bool   // false if the change needs a restart

	Followed, Follows bool // whether the setting may take a broker's value, before and after the change
}

// String describes the change for the log.
func (c Change) String() string {
	source := c.Source
	if source == "" {
		source = "by default"
	}
	s := fmt.Sprintf("%s = %q %s, was %q", c.Key, c.New, source, c.Old)
	switch {
	case c.Follows:
		s = fmt.Sprintf("%s is no longer set, was %q", c.Key, c.Old)
	case c.Followed:
		s = fmt.Sprintf("%s = %q %s, was not set", c.Key, c.New, source)
	}
	if !c.Effective {
		s += ": takes effect after a restart"
	}
	return s
}

// Reload compares the current settings c with newly read ones. It returns c with those changes that do not need a
// restart, and a list of all changes.
func (c Config) Reload(next Config) (Config, []Change) {
	running, changes := c.reload(next, func(*Key) bool { return true })
	running.Ignored, running.Unsupported, running.Warnings = next.Ignored, next.Unsupported, next.Warnings
	return running, changes
}

// HasStaleSecrets reports whether the account may have a new secret, because a file of a config provider has changed.
func (c Config) HasStaleSecrets() bool {
	for key, s := range c.settings {
		if k, _ := findKey(key); s.written+s.unresolved != "" && k.isAccountSecret() {
			return c.providers.hasChangedFile()
		}
	}
	return false
}

// ReloadSecrets is like Reload, but ignores all settings other than the account's secrets. It fails if a new secret cannot apply.
func (c Config) ReloadSecrets(next Config) (_ Config, hasChanged bool, _ error) {
	running, changes := c.reload(next, (*Key).isAccountSecret)
	for _, change := range changes {
		if reason := next.setting(change.Key).unresolved; reason != "" {
			return c, false, fmt.Errorf("%s has a placeholder without a value, because %s", change.Key, reason)
		}
		if !change.Effective {
			return c, false, errors.New("the user, the mechanism or the listeners have changed too: restart kcoord")
		}
	}
	running.Ignored, running.Unsupported, running.Warnings = c.Ignored, c.Unsupported, c.Warnings
	return running, changes != nil, nil
}

func (k *Key) isAccountSecret() bool { return k.Secret && k.Reloads }

func (c Config) reload(next Config, isSelected func(*Key) bool) (Config, []Change) {
	merged := map[string]Setting{}
	var changes []Change
	keys := c.Keys()
	for _, key := range next.Keys() {
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	keepsUsers := c.hasSameUsers(next)
	for _, key := range keys {
		k, _ := findKey(key)
		reloads := isSelected(k) && k.Reloads && (keepsUsers || !k.Secret) && c.hasListenerOf(key)
		was, is := c.setting(key), next.setting(key)
		followed, follows := k.canFollow() && c.IsDefault(key), k.canFollow() && next.IsDefault(key)
		if isSelected(k) && (k.canonical(was.Value) != k.canonical(is.Value) || k.Reloads && followed != follows) {
			changes = append(changes, Change{cmp.Or(is.clientKey, was.clientKey, key), k.shown(was.Value), k.shown(is.Value), is.Source, reloads, followed, follows})
		}
		from := c.settings
		if reloads {
			from = next.settings
		}
		if s, ok := from[key]; ok {
			merged[key] = s
		}
	}
	running, err := newConfig(merged, c.WatchesOnly)
	if err != nil {
		panic(fmt.Sprintf("config: the reloaded settings are invalid: %v", err))
	}
	running.providers = next.providers
	return running, changes
}

// hasSameUsers reports whether kcoord's account has the same user name in c and in next, on all listeners. A new user name takes
// effect only after a restart, because open connections keep their user. The new user's secrets must wait for the restart too,
// because they do not work with the old name.
func (c Config) hasSameUsers(next Config) bool {
	return c.Account.SASL.IsSameUser(next.Account.SASL) && slices.EqualFunc(c.Listeners, next.Listeners, func(a, b Listener) bool {
		return a.Name == b.Name && a.Upstream.SASL.IsSameUser(b.Upstream.SASL)
	})
}

// hasListenerOf reports whether c has the listener that a key's prefix names. It returns true for a key without such a prefix.
func (c Config) hasListenerOf(key string) bool {
	return !strings.HasPrefix(key, listenerPrefix) || slices.ContainsFunc(c.Listeners, func(l Listener) bool { return strings.HasPrefix(key, l.Prefix()) })
}

// setting returns the effective setting of a key.
func (c Config) setting(key string) Setting { return effective(c.settings, key) }

// IsDefault reports whether a key was not set, so that its default applies.
func (c Config) IsDefault(key string) bool { return c.setting(key).Source == "" }

// ChangedValue returns the value of a known key, or "" if that equals the default. It does not hide a secret.
func (c Config) ChangedValue(key string) string {
	k := byName[key]
	if value := k.canonical(c.setting(key).Value); value != k.Default {
		return value
	}
	return ""
}

// Explanation describes a key and its effective setting.
type Explanation struct {
	Name, Default, Allowed, Doc string
	Value                       string // a secret is hidden
	Source                      string // where the value was set; "" if it is the default
	Reloads                     bool   // can change while kcoord runs
	Unsupported                 bool   // kcoord checks the value but does not use it yet
	Kafka                       bool   // Kafka has the same key
	Literal                     bool   // the value is a number, or true or false
	// Follows is "higher" if kcoord serve adopts a broker's value that is higher than the default, and "lower" if it adopts a
	// lower value. It is empty if the key is set, or never takes a broker's value.
	Follows string
}

// Explain describes a key. For an unknown key it returns an error that suggests a similar one.
func (c Config) Explain(key string) (Explanation, error) {
	k, key := findKey(key)
	if k == nil {
		return Explanation{}, unknownKeyError(Setting{Key: key, Source: "as an argument"})
	}
	s := c.setting(key)
	x := Explanation{key, k.Default, k.Allowed, k.Doc, k.shown(k.canonical(s.Value)), s.Source, k.Reloads, k.Unsupported, k.Kafka, k.Literal, ""}
	if s.Source == "" && k.canFollow() {
		x.Follows = k.limit.direction
	}
	return x, nil
}

// Keys returns the names of all keys in the order of the documentation, and then those set for single listeners.
func (c Config) Keys() []string {
	names := make([]string, len(table))
	for i := range table {
		names[i] = table[i].Name
	}
	return append(names, keysOfListeners(c.settings)...)
}

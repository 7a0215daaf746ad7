package config

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/internal/text/suggest"
)

// accountPrefix is put before the name of a Kafka client's setting to get the same setting for kcoord's account.
const accountPrefix = "upstream."

// clientFile is the properties file of a Kafka client, for Java or for librdkafka. The zero value stands for no file.
type clientFile struct {
	name     string
	entries  []Setting       // all entries, with their keys as the file spells them
	isSet    map[string]bool // Java's keys that have a value, here or in another source
	used     []Setting       // the entries that take effect, with kcoord's keys
	account  Upstream
	warnings []string
}

// ReadClientProperties reads the account in the properties file of a Kafka client. It reads the addresses of the brokers
// only if needsServers is set. The warnings name the ignored keys.
func ReadClientProperties(file string, needsServers bool) (_ Upstream, warnings []string, _ error) {
	f, err := readClientFile(file, map[string]bool{serversKey: !needsServers})
	if err != nil {
		return Upstream{}, nil, err
	}
	settings := map[string]Setting{}
	for _, s := range f.used {
		settings[s.Key] = s
		warnings = append(warnings, s.warnings(byName[s.Key])...)
	}
	f.spellKeys(&f.account, settings)
	return f.account, append(warnings, f.warnings...), checkClientLogin(f.account, file)
}

// accountKeysIn returns the keys of the account that have a value, without their prefix.
func accountKeysIn(settings []Setting) map[string]bool {
	isSet := map[string]bool{}
	for _, s := range settings {
		_, name := findKey(s.Key)
		if key, ok := strings.CutPrefix(name, accountPrefix); ok {
			isSet[key] = s.Value != ""
		}
	}
	return isSet
}

// readClientFile reads the properties file of a Kafka client. Like Kafka's tools, it does not check the keys that the security
// protocol does not use. isSetElsewhere holds the keys that other sources set. The file cannot set the broker addresses if they
// are in isSetElsewhere, and it cannot set any of those keys under a librdkafka name.
func readClientFile(name string, isSetElsewhere map[string]bool) (f clientFile, err error) {
	f = clientFile{name: name, isSet: maps.Clone(isSetElsewhere), account: Upstream{Protocol: Plaintext}}
	f.entries, err = textReader{}.readProperties(name, os.Environ(), func(key string) bool { return meaningOf(key).key != "" })
	if err != nil {
		return f, err
	}
	for _, s := range f.entries {
		f.isSet[s.Key] = f.isSet[s.Key] || s.Value != ""
	}
	var ignored []string
	for _, s := range slices.SortedStableFunc(slices.Values(f.entries), func(a, b Setting) int { return readingOrder(a) - readingOrder(b) }) {
		a := meaningOf(s.Key)
		s.Value = a.javaValue(s.Value)
		s = expandHome(s)
		switch reason := f.whyUnused(a, s); {
		case a.key == "":
			ignored = append(ignored, f.nameUnknown(s))
		case a.key == serversKey && isSetElsewhere[serversKey]:
		case reason != "":
			ignored = append(ignored, s.Key+" ("+reason+")")
		default:
			if err := f.use(a, s); err != nil {
				return f, err
			}
		}
	}
	if ignored != nil {
		f.warnings = []string{fmt.Sprintf("ignoring these keys in %s: %s", name, strings.Join(ignored, ", "))}
	}
	return f, nil
}

// readingOrder ranks the keys of a client's file. The security protocol and the SASL mechanism come first, because they decide
// which other keys are used. librdkafka's names come last. Otherwise an empty value under Java's name for the same setting could
// overwrite their value.
func readingOrder(s Setting) int {
	switch meaningOf(s.Key).key {
	case protocolKey:
		return 0
	case "sasl.mechanism":
		return 1
	case s.Key:
		return 2
	}
	return 3
}

// whyUnused returns why a known key has no effect, or "".
func (f *clientFile) whyUnused(a clientAlias, s Setting) string {
	isTLS := strings.HasPrefix(a.key, "ssl.")
	isOAuth := a.options != nil || strings.HasPrefix(a.key, "sasl.oauthbearer.") || strings.HasPrefix(a.key, "sasl.login.")
	switch protocol := f.account.Protocol; {
	case f.rivalOf(a) != "":
		return f.rivalOf(a) + " is set"
	case a.key == protocolKey, a.key == serversKey:
	case isTLS && !protocol.HasTLS(), !isTLS && !protocol.HasSASL():
		if !slices.ContainsFunc(f.entries, func(e Setting) bool { return meaningOf(e.Key).key == protocolKey }) {
			return "the file has no " + protocolKey
		}
		return "the file's " + protocolKey + " is " + string(protocol)
	case isOAuth && !strings.EqualFold(f.account.SASL.Mechanism, "OAUTHBEARER"):
		return "only for OAUTHBEARER"
	case strings.HasPrefix(a.key, "sasl.kerberos.") && !strings.EqualFold(cmp.Or(f.account.SASL.Mechanism, "GSSAPI"), "GSSAPI"):
		return "only for GSSAPI"
	case a.name == authorityAlias && s.Value != "":
		// A file that was made from a template may name the system's CA file of another machine. So it is not an error if that
		// file is missing.
		if _, err := os.Stat(strings.TrimSpace(s.Value)); errors.Is(err, os.ErrNotExist) {
			return "there is no such file, so kcoord trusts the system's authorities: correct the path"
		}
	}
	return ""
}

// rivalOf returns a key in the file that takes precedence over the alias a, or "" if the file sets no such key.
func (f *clientFile) rivalOf(a clientAlias) string {
	for _, key := range append([]string{a.key}, a.rivals...) {
		if key != a.name && f.isSet[key] {
			return key
		}
	}
	return ""
}

// use checks a setting, and adds it to the account.
func (f *clientFile) use(a clientAlias, s Setting) error {
	if a.options != nil {
		const module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required"
		earlier := strings.TrimSuffix(strings.TrimPrefix(f.account.SASL.JAASConfig, module), ";")
		s.Value = module + earlier + a.options(s.Value) + ";"
	}
	c := Config{Account: f.account}
	if err := byName[accountPrefix+a.key].apply(&c, s); err != nil {
		return err
	}
	s.Key, s.clientKey, s.properties = accountPrefix+a.key, s.Key, false
	f.account, f.used = c.Account, append(f.used, s)
	return nil
}

// plausibleKey matches the names of settings, but not the lines of a PEM text.
var plausibleKey = regexp.MustCompile(`^([a-z_]+|[A-Z_]+|.*\..*)$`)

// nameUnknown describes an unknown key for a message. If the key may be a part of a secret, it gives only the line number.
func (f *clientFile) nameUnknown(s Setting) string {
	if f.followsEmptySecret(s) || s.isFragment() || !plausibleKey.MatchString(s.Key) {
		return "the one in " + s.Source[strings.LastIndex(s.Source, "line "):]
	}
	if s.Key == "ssl.crl.location" { // librdkafka has this key, so it is no typo
		return s.Key
	}
	known := clientKeys()
	for _, a := range clientAliases {
		known = append(known, a.name)
	}
	return ShownKey(s.Key) + suggest.Hint(s.Key, slices.Values(known))
}

// followsEmptySecret reports whether an entry comes directly after a secret setting with an empty value. The entry may then be a
// password that was wrapped to the next line.
func (f *clientFile) followsEmptySecret(s Setting) bool {
	i := slices.IndexFunc(f.entries, func(e Setting) bool { return e.Source == s.Source })
	if i <= 0 {
		return false
	}
	previous := f.entries[i-1]
	k := byName[accountPrefix+meaningOf(previous.Key).key]
	return k != nil && k.Secret && previous.Value == ""
}

// explainError adds the ignored keys to an error, because a misspelt one may be its cause.
func (f *clientFile) explainError(err error) error {
	if len(f.warnings) == 0 {
		return err
	}
	return fmt.Errorf("%w; %s", err, strings.Join(f.warnings, "; "))
}

// warnOfOtherServers warns if the environment or another file overrides the broker addresses in this file. It does not warn if a
// flag overrides them, because that is intentional.
func (f *clientFile) warnOfOtherServers(effective Setting) {
	if effective.clientKey != "" || effective.Value == "" || strings.HasPrefix(effective.Source, "as --") {
		return
	}
	for _, s := range f.entries {
		if meaningOf(s.Key).key == serversKey && s.Value != effective.Value {
			f.warnings = append(f.warnings, fmt.Sprintf("ignoring %s in %s, because the brokers are set %s", s.Key, f.name, effective.Source))
		}
	}
}

// clientKeys returns the keys of the account, without their prefix.
func clientKeys() (keys []string) {
	for i := range table {
		if key, ok := strings.CutPrefix(table[i].Name, accountPrefix); ok {
			keys = append(keys, key)
		}
	}
	return keys
}

// isClientFile reports whether the keys of a file are those of a Kafka client, and not of a broker.
func isClientFile(settings []Setting) (isClient bool) {
	for _, s := range settings {
		switch s.Key {
		case "log.dirs", "listeners", "node.id", "broker.id":
			return false
		case protocolKey, serversKey, "metadata.broker.list", "sasl.mechanism", "sasl.mechanisms":
			isClient = true
		}
	}
	return isClient
}

// misplacedClientFile returns the advice for a user who has passed a Kafka client's properties file to the wrong flag.
func misplacedClientFile(file, flag string) string {
	return fmt.Sprintf("%s has the settings of a Kafka client, which %s does not read: name it with --command-config, "+
		"or for kcoord serve, set them as upstream.* settings", file, flag)
}

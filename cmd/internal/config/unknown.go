package config

import (
	_ "embed"
	"fmt"
	"regexp"
	"strings"
)

// brokerKeys lists those settings of Apache Kafka 4.4.0 and older versions that kcoord ignores in a properties file.
// An entry that ends with * is a prefix.
//
//go:embed brokerkeys.txt
var brokerKeys string

var brokerNames, brokerPrefixes = func() (names map[string]bool, prefixes []string) {
	names = map[string]bool{}
	for line := range strings.Lines(brokerKeys) {
		name := strings.TrimSpace(line)
		if prefix, ok := strings.CutSuffix(name, "*"); ok {
			prefixes = append(prefixes, prefix)
		} else if name != "" && name[0] != '#' {
			names[name] = true
		}
	}
	return names, prefixes
}()

// isBrokerKey reports whether a key in a properties file only concerns the broker.
func isBrokerKey(key string) bool {
	if brokerNames[key] {
		return true
	}
	for _, p := range brokerPrefixes {
		if strings.HasPrefix(key, p) {
			return true
		}
	}
	return false
}

// refusals explains why kcoord lacks some of Kafka's security settings. The first match applies.
var refusals = []struct {
	keys   *regexp.Regexp
	reason string
}{
	{regexp.MustCompile(`ssl\.principal\.mapping\.rules$|principal\.builder\.class$`), "the broker maps clients to principals: set it there"},
	{regexp.MustCompile(`^(authorizer\.class\.name|super\.users|allow\.everyone\.if\.no\.acl\.found)$`), "the broker decides who may do what: set it there"},
	{
		regexp.MustCompile(`ssl\.(provider|engine\.factory\.class|(key|trust)manager\.algorithm|secure\.random\.implementation)$|security\.providers$|upstream\.sasl\..*\.class$`),
		"it selects Java code, which kcoord cannot run: remove it",
	},
	{regexp.MustCompile(`ssl\.allow\.(dn|san)\.changes$`), "kcoord always allows other names in a reloaded certificate: remove it"},
	{regexp.MustCompile(`upstream\.sasl\.kerberos\.`), "kcoord's own account cannot use Kerberos: use SCRAM, PLAIN, OAUTHBEARER or a certificate"},
	{regexp.MustCompile(`upstream\.sasl\.login\.(refresh|retry|connect|read)\.`), "kcoord chooses the timing of its logins itself: remove it"},
	{regexp.MustCompile(`upstream\.sasl\.oauthbearer\.assertion\.`), "kcoord cannot get tokens with assertions: use a client id and a secret"},
	{regexp.MustCompile(`^(listener\.name\..*\.)?(sasl\.(enabled|jaas|kerberos|login|server\.callback)\.|connections\.max\.reauth\.ms$)`), "the broker checks the logins of clients: set it there"},
}

// unknownKeyError explains why a key is not accepted, and suggests a similar one.
func unknownKeyError(s Setting) error {
	key := ShownKey(s.Key)
	if own := strings.TrimPrefix(s.Key, "controller."); byName[own] != nil {
		return fmt.Errorf("config: %s %s only concerns the broker: did you mean %s?", key, s.Source, own)
	}
	if own := "upstream." + s.Key; byName[own] != nil {
		return fmt.Errorf("config: %s %s is not a setting of kcoord: for kcoord's own connections to the broker, set %s", key, s.Source, own)
	}
	for _, r := range refusals {
		if r.keys.MatchString(s.Key) {
			return fmt.Errorf("config: %s %s is not supported, because %s", key, s.Source, r.reason)
		}
	}
	near, hint := nearest(s.Key), "docs/configuration.md lists the keys"
	if near != "" {
		hint = "did you mean " + near + "?"
	}
	switch {
	case brokerNames[s.Key]:
		return fmt.Errorf("config: %s %s only concerns the broker: remove it", s.Key, s.Source)
	case s.isFragment():
		return fmt.Errorf("config: unknown key without a value %s: %s", s.Source, hint)
	}
	return fmt.Errorf("config: unknown key %q %s: %s", key, s.Source, hint)
}

var prefixOfListener = regexp.MustCompile(`^listener\.name\.[\w-]+\.`)

// nearest returns the most similar key, or "" if no key is similar.
func nearest(name string) string {
	prefix := prefixOfListener.FindString(name)
	name = name[len(prefix):]
	best, at := "", max(2, len(name)/4)+1
	for _, key := range append(Config{}.Keys(), "upstream") {
		if k, _ := findKey(prefix + key); k != nil {
			if d := editDistance(name, key); d < at {
				best, at = prefix+key, d
			}
		}
	}
	return best
}

// editDistance returns the Damerau-Levenshtein distance of two words: how many characters must be inserted, deleted,
// replaced or swapped with their neighbor to turn a into b.
func editDistance(a, b string) int {
	previous2, previous, row := make([]int, len(b)+1), make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range previous {
		previous[j] = j
	}
	for i := 1; i <= len(a); i++ {
		row[0] = i
		for j := 1; j <= len(b); j++ {
			change := 1
			if a[i-1] == b[j-1] {
				change = 0
			}
			row[j] = min(previous[j]+1, row[j-1]+1, previous[j-1]+change)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				row[j] = min(row[j], previous2[j-2]+1)
			}
		}
		previous2, previous, row = previous, row, previous2
	}
	return previous[len(b)]
}

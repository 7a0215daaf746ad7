package config

import (
	_ "embed"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/internal/text/suggest"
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

// otherKeys describes keys that kcoord accepts although they are not its settings.
type otherKeys struct {
	ignored  []string // keys in the properties file
	warnings []string
}

// remove filters out the keys that are not kcoord's, and returns the remaining settings. An unknown key is an error in a source
// that is meant for kcoord alone. The environment is shared with other programs, so an unknown key there is an error only if it
// resembles a setting of kcoord or Kafka.
//
// A properties file counts as the broker's, and may have unknown keys, unless it has a key that only kcoord knows. If it has both
// such a key and a broker's key, only the unknown keys that resemble kcoord's are errors.
func (o *otherKeys) remove(all []Setting) (known []Setting, err error) {
	hasBrokerKeys := slices.ContainsFunc(all, func(s Setting) bool { return s.properties && isBrokerKey(s.Key) })
	hasOwnKeys := slices.ContainsFunc(all, func(s Setting) bool {
		k, _ := findKey(s.Key)
		return s.properties && IsReadFromProperties(s.Key) && !k.Kafka && s.Key != "cluster.id" // cluster.id is no sign of a file for kcoord, because Kafka's container images write that key too
	})
	var variables []string
	for _, s := range all {
		switch k, _ := findKey(s.Key); {
		case s.properties && isBrokerKey(s.Key):
			if k != nil && k.isPerListener() && !k.Kafka && !strings.HasPrefix(k.Name, "ssl.") {
				return nil, fmt.Errorf("config: %s %s: the listeners in a properties file are the broker's: move kcoord's listeners to a YAML file (--config)", s.Key, s.Source)
			}
			o.ignored = append(o.ignored, s.Key)
		case s.Key == "transaction.restore.keep.open":
			o.warnings = append(o.warnings, fmt.Sprintf("ignoring %s %s, because a restore always keeps undecided transactions open: remove it", s.Key, s.Source))
		case s.Key == "features.scope" && strings.EqualFold(strings.TrimSpace(s.Value), "kcoord"): // a script could otherwise change the cluster by mistake
			return nil, fmt.Errorf("config: %s %s: kafka-features now always changes the cluster: remove the setting, "+
				"and change only kcoord's records with `kcoord upgrade` and `kcoord downgrade`", s.Key, s.Source)
		case s.Key == "features.scope":
			o.warnings = append(o.warnings, fmt.Sprintf("ignoring %s %s, because kafka-features now always changes the cluster: remove it", s.Key, s.Source))
		case k != nil:
			known = append(known, s)
		case s.variable() != "" && (serviceLink.MatchString(s.variable()) || nearest(s.Key) == "" && advice(s.Key) == ""):
			variables = append(variables, s.variable())
		case !s.properties, hasOwnKeys && (!hasBrokerKeys || nearest(s.Key) != "" || strings.HasPrefix(s.Key, "upstream.")):
			return nil, unknownKeyError(s)
		case s.isFragment(): // do not report it, because the key may be a part of a secret
		case nearest(s.Key) != "":
			o.warnings = append(o.warnings, fmt.Sprintf("ignoring the unknown key %q %s: did you mean %s?", ShownKey(s.Key), s.Source, nearest(s.Key)))
		default:
			o.ignored = append(o.ignored, ShownKey(s.Key))
		}
	}
	slices.Sort(variables)
	if variables != nil {
		o.warnings = append(o.warnings, "ignoring environment variables that are not settings: "+strings.Join(variables, " "))
	}
	return known, nil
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
	{regexp.MustCompile(`^config\.providers`), "config providers work only in a properties file: move it there"},
	{regexp.MustCompile(`ssl\.allow\.(dn|san)\.changes$`), "kcoord always allows other names in a reloaded certificate: remove it"},
	{regexp.MustCompile(`upstream\.sasl\.kerberos\.(kinit|ticket|min)\.`), "kcoord gets Kerberos tickets itself, without kinit: remove it"},
	{regexp.MustCompile(`upstream\.sasl\.login\.(refresh|retry|connect|read)\.`), "kcoord chooses the timing of its logins itself: remove it"},
	{regexp.MustCompile(`upstream\.sasl\.oauthbearer\.assertion\.`), "kcoord cannot get tokens with assertions: use a client id and a secret"},
	{regexp.MustCompile(`^(listener\.name\..*\.)?(sasl\.(enabled|jaas|kerberos|login|server\.callback)\.|connections\.max\.reauth\.ms$)`), "the broker checks the logins of clients: set it there"},
}

// advice explains why a key that Kafka has is not a setting of kcoord. It returns "" for other keys.
func advice(key string) string {
	if own := strings.TrimPrefix(key, "controller."); byName[own] != nil {
		return fmt.Sprintf("only concerns the broker: did you mean %s?", own)
	}
	if byName[accountPrefix+key] != nil {
		return adviceOnAccount(key)
	}
	for _, r := range refusals {
		if r.keys.MatchString(key) {
			return "is not supported, because " + r.reason
		}
	}
	return ""
}

// adviceOnAccount tells the user where to put a setting that is meant for a Kafka client.
func adviceOnAccount(key string) string {
	return "is not a setting of kcoord: for kcoord's own connections to the broker, set " + accountPrefix + key +
		", or give kcoord watch a client's file as --command-config"
}

// unknownKeyError explains why a key is not accepted, and suggests a similar one.
func unknownKeyError(s Setting) error {
	key := ShownKey(s.Key)
	if text := advice(s.Key); text != "" {
		return fmt.Errorf("config: %s %s %s", key, s.Source, text)
	}
	if a := meaningOf(strings.TrimPrefix(s.Key, accountPrefix)); a.key != "" && a.options == nil {
		return fmt.Errorf("config: %s %s %s", key, s.Source, adviceOnAccount(a.key))
	}
	near, hint := nearest(s.Key), "`kcoord config explain` lists the keys"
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
	best, at := "", max(min(len(name)/3, 2), len(name)/4)+1
	for _, key := range append(Config{}.Keys(), "upstream", "config", "properties") {
		if k, _ := findKey(prefix + key); k != nil || prefix == "" {
			if d := suggest.Distance(strings.ToLower(name), key, at); d < at && key != name {
				best, at = prefix+key, d
			}
		}
	}
	return best
}

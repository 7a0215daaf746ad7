package config

import (
	"regexp"
	"strings"
)

// hidden replaces a secret in all output. Kafka uses the same text.
const hidden = "[hidden]"

// misplacedSecret matches a secret in the value of an ordinary key: after lines were joined by mistake, or in a URL.
var misplacedSecret = regexp.MustCompile(`(?i)(password|secret|token)\s*[=:]|PRIVATE KEY|:[^/,]*@`)

// shown returns a value for errors, logs and commands, with secrets hidden.
func (k *Key) shown(value string) string {
	if k.Secret && value != "" || misplacedSecret.MatchString(value) {
		return hidden
	}
	return value
}

// ShownSetting returns the argument of a --set with secrets hidden. The key may have a listener's prefix.
func ShownSetting(setting string) string {
	key, value, _ := strings.Cut(setting, "=")
	for name, k := range byName {
		if strings.HasSuffix(strings.TrimSpace(key), name) {
			value = k.shown(value)
		}
	}
	return key + "=" + value
}

// maxShownBytes is how much of a wrong key or value an error repeats.
const maxShownBytes = 200

// keyStart matches the start of a mistyped key, up to the first place where a secret value could begin.
var keyStart = regexp.MustCompile(`^([\w.-]*?(password|secret)|[\w.-]*)`)

// ShownKey truncates a mistyped key for an error message. If the user has typed a wrong separator, the value is parsed as a part
// of the key, and that value may be a secret.
func ShownKey(key string) string {
	if start := keyStart.FindString(key[:min(len(key), maxShownBytes)]); start != key {
		return start + "…"
	}
	return key
}

// isFragment reports whether an unknown key may be the rest of the previous value, such as a line of a private key.
func (s Setting) isFragment() bool { return s.isFromFile && strings.Trim(s.Value, "= ") == "" }

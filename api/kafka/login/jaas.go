package login

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
)

var (
	jaasModule = regexp.MustCompile(`^[\w.$]+\s+(?i:required|requisite|sufficient|optional)\b\s*`)
	jaasOption = regexp.MustCompile(`^([^\s=;"']+)\s*=\s*(?:"((?:[^"\\]|\\.)*)"|'((?:[^'\\]|\\.)*)'|([^\s;"'\\]+))\s*`)
	// As in Java, a backslash before any other character is dropped.
	jaasEscapes = strings.NewReplacer(`\\`, `\`, `\a`, "\a", `\b`, "\b", `\f`, "\f", `\n`, "\n", `\r`, "\r", `\t`, "\t", `\v`, "\v", `\`, "")
)

// parseJAAS returns the options of the login module in sasl.jaas.config. Errors quote nothing, because any part of a
// malformed text may be the password.
func parseJAAS(text string) (map[string]string, error) {
	options := map[string]string{}
	if text = strings.TrimSpace(text); text == "" {
		return options, nil
	}
	module := jaasModule.FindString(text)
	if module == "" {
		return nil, errors.New("does not begin with a login module and its flag")
	}
	for text = text[len(module):]; text != ";"; {
		m := jaasOption.FindStringSubmatch(text)
		switch {
		case text == "":
			return nil, errors.New("does not end with a semicolon")
		case text[0] == ';':
			return nil, errors.New("continues after the semicolon")
		case m == nil:
			return nil, fmt.Errorf("has a syntax error in option %d", len(options)+1)
		}
		options[m[1]] = jaasEscapes.Replace(m[2] + m[3] + m[4])
		text = text[len(m[0]):]
	}
	return options, nil
}

// withPrefix returns the options whose names have a prefix. The prefix is removed.
func withPrefix(options map[string]string, prefix string) map[string]string {
	found := map[string]string{}
	for name, value := range options {
		if rest, ok := strings.CutPrefix(name, prefix); ok && rest != "" {
			found[rest] = value
		}
	}
	return found
}

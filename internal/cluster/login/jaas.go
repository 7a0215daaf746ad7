package login

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// The syntax is that of Java's StreamTokenizer, except that a value without quotes may also be a number or a URL.
const (
	jaasGap    = `(?:\s|/\*(?s:.*?)(?:\*/|$)|//.*)*`
	jaasQuoted = `"(?:[^"\\\n]|\\(?s:.))*["\n]|'(?:[^'\\\n]|\\(?s:.))*['\n]`
)

var (
	jaasSkip   = regexp.MustCompile(`^` + jaasGap)
	jaasName   = regexp.MustCompile(`^(?:` + jaasQuoted + `|[^\s=;"'/]+)`)
	jaasEquals = regexp.MustCompile(`^=`)
	jaasValue  = regexp.MustCompile(`^(?:` + jaasQuoted + `|(?::/+|/?[^\s;"'\\/*]|\*)+)`)
	jaasEnd    = regexp.MustCompile(`^;(?:\s*/[^*].*)?`) // a single slash also begins a comment
	jaasFlag   = regexp.MustCompile(`^(?i:required|requisite|sufficient|optional)$`)
	jaasEscape = regexp.MustCompile(`\\(?:[0-3][0-7]{2}|[0-7]{1,2}|(?s:.))`)
)

// jaasText is the part of a JAAS entry that is not parsed yet.
type jaasText string

// next removes a token and the spaces and comments after it. It returns the token without its quotes.
func (t *jaasText) next(form *regexp.Regexp) (token string, ok bool) {
	rest := string(*t)
	if token = form.FindString(rest); token == "" {
		return "", false
	}
	rest = rest[len(token):]
	*t = jaasText(rest[len(jaasSkip.FindString(rest)):])
	if token[0] == '"' || token[0] == '\'' {
		token = jaasEscape.ReplaceAllStringFunc(token[1:len(token)-1], unescapeJAAS)
	}
	return token, true
}

// unescapeJAAS returns the character that an escape sequence stands for. As in Java, a backslash before an ordinary character is
// dropped.
func unescapeJAAS(escape string) string {
	if n, err := strconv.ParseUint(escape[1:], 8, 8); err == nil {
		return string(rune(n))
	}
	if i := strings.Index("abfnrtv", escape[1:]); i >= 0 {
		return "\a\b\f\n\r\t\v"[i : i+1]
	}
	return escape[1:]
}

// parseJAAS returns the options of the login module in sasl.jaas.config. Errors quote nothing, because any part of a
// malformed text may be the password.
func parseJAAS(entry string) (map[string]string, error) {
	options := map[string]string{}
	text := jaasText(entry)
	text.next(jaasSkip)
	if text == "" {
		return options, nil
	}
	text.next(jaasName)
	if flag, _ := text.next(jaasName); !jaasFlag.MatchString(flag) {
		return nil, errors.New("does not begin with a login module and its flag")
	}
	for {
		if text == "" {
			return nil, errors.New("does not end with a semicolon")
		}
		if _, isEnd := text.next(jaasEnd); isEnd {
			break
		}
		name, hasName := text.next(jaasName)
		_, hasEquals := text.next(jaasEquals)
		value, hasValue := text.next(jaasValue)
		if !hasName || !hasEquals || !hasValue {
			return nil, fmt.Errorf("has a syntax error in option %d", len(options)+1)
		}
		options[name] = value
	}
	if text != "" {
		return nil, errors.New("continues after the semicolon")
	}
	return options, nil
}

// withPrefix returns the options whose names begin with prefix. The returned names lack that prefix.
func withPrefix(options map[string]string, prefix string) map[string]string {
	found := map[string]string{}
	for name, value := range options {
		if rest, ok := strings.CutPrefix(name, prefix); ok && rest != "" {
			found[rest] = value
		}
	}
	return found
}

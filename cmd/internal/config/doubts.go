package config

import (
	"cmp"
	"fmt"
	"regexp"
	"strings"
)

// These patterns match values that are probably mistakes. The values are valid, and earlier releases have accepted them, so they
// cause warnings and not errors.
var (
	// shellVariable matches variables that a shell or a template has failed to expand. It does not match names such as
	// $ConnectionString and Outer$Inner, which are meant literally.
	shellVariable = regexp.MustCompile(`\$[A-Z_][A-Z0-9_]+\b|\$[({]|%[A-Z_]{3,}%|\{\{`)
	// secretVariable replaces shellVariable for secrets. A password may contain any characters, so it counts as an unexpanded
	// variable only if the whole password looks like one.
	secretVariable = regexp.MustCompile(`(^|")\$\{?[A-Z_][A-Z0-9_]+\}?("|$)`)
	wildcardHost   = regexp.MustCompile(`\*[:.]`)

	// escapesAndClasses matches the parts of a regular expression in which commas, spaces and stars are certainly intended.
	escapesAndClasses = regexp.MustCompile(`\\Q.*?(\\E|$)|\\[pPx]\{[^}]*\}|\\.|\[\^?\]?(\[:\w+:\]|\\.|[^\]])*\]|\{\d+(,\d*)?\}`)
	patternDoubts     = []struct {
		slip *regexp.Regexp
		text string
	}{
		{regexp.MustCompile(`\$[\w{(]`), "kcoord does not expand variables: write the value itself"},
		{regexp.MustCompile(`^".*"$|^'.*'$|^/.*/$`), "its first and last characters must be part of the name: remove them"},
		{regexp.MustCompile(`[,; ]`), `a comma, semicolon or space must be part of the name: write a|b for several names, or a[,]b for one`},
		{regexp.MustCompile(`[^.)]\*`), "* only repeats the character before it: write .* for any text"},
	}
)

// DoubtPattern explains why a regular expression seems to be meant as a list or as a shell's pattern. Otherwise it
// returns "".
func DoubtPattern(pattern string) string {
	plain := escapesAndClasses.ReplaceAllString(pattern, ".")
	for _, d := range patternDoubts {
		if d.slip.MatchString(plain) {
			return "is a regular expression, so " + d.text
		}
	}
	return ""
}

// renewsTickets matches the option with which Java's clients run kinit -R.
var renewsTickets = regexp.MustCompile(`\brenewTGT\s*=\s*["']?(?i:true)\b`)

// doubt explains why a valid value is probably not what its author meant. Otherwise it returns "".
func (k *Key) doubt(value string) string {
	hasHost := k.form.hasHosts()
	hasNames := k.Name == legacyClientsName || k.Name == nodePrincipalsKey
	switch {
	case k.Name == lagRulesName:
		return doubtLagRules(value)
	case k.form == onePattern:
		return DoubtPattern(value)
	case k.Secret && secretVariable.MatchString(value), !k.Secret && shellVariable.MatchString(value), hasHost && strings.Contains(value, "$"):
		return "seems to contain a variable, but kcoord does not expand variables: write the value itself"
	case k.Name == accountPrefix+"sasl.jaas.config" && renewsTickets.MatchString(value):
		return "has renewTGT=true, but kcoord does not renew a ticket cache: let another program renew it with kinit -R, or use a keytab"
	case hasHost && wildcardHost.MatchString(value), hasNames && strings.Contains(value, "*"):
		return "contains *, but is not a pattern: write each name in full"
	case k.Name == nodePrincipalsKey && strings.Contains(strings.ReplaceAll(value, " ", ""), ",User:"):
		return "has a comma between two principals, so they count as one: use a semicolon"
	case k.Name == legacyGroupsName, k.Name == legacyClientsName:
		return doubtExceptions(value, k.Name == legacyGroupsName)
	}
	return ""
}

// warnings returns a warning if the value has an unresolved placeholder, or is probably a mistake. The warning does not show the
// value, which may be a secret.
func (s Setting) warnings(k *Key) []string {
	s.Key = cmp.Or(s.clientKey, s.Key)
	if s.unresolved != "" {
		return []string{fmt.Sprintf("%s %s keeps a placeholder as text, because %s", s.Key, s.Source, s.unresolved)}
	}
	if doubt := k.doubt(strings.TrimSpace(s.Value)); doubt != "" {
		return []string{fmt.Sprintf("%s %s %s", s.Key, s.Source, doubt)}
	}
	return nil
}

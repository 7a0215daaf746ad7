package config

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/kcoord/kcoord/internal/topicregex"
)

// exception is an entry NAME=POLICY. The policy is in lower case.
type exception struct{ name, policy string }

// errSpaces is the error for an entry with spaces around =, such as "a = allow". The parser cannot just trim them, because the
// name before = is an id, which may really end with a space.
var errSpaces = errors.New("remove the spaces around =")

var (
	anyPolicy = regexp.MustCompile(`(?i)=(allow|warn|deny)`)
	// endOfException matches the policy and the separator at the end of a NAME=POLICY entry. The separator may be a space,
	// because YAML joins lines with spaces.
	endOfException = regexp.MustCompile(anyPolicy.String() + `[,\s\pZ]`)
	// foldedEntry matches a NAME that really consists of two NAME=POLICY entries. That happens if YAML joins their lines, and the
	// first entry's policy is misspelled, so that the parser misses the end of that entry.
	foldedEntry = regexp.MustCompile(`=\s*\w+\s`)
	// patternSigns matches signs that a name is a regular expression: a repeated character class, as in .* and [0-9]+, or
	// parentheses that contain |, [ or \.
	patternSigns = regexp.MustCompile(`(\.|\]|\\[dw])[*+{]|\(.*[|[\\].*\)`)
)

// splitExceptions splits a list into its NAME=POLICY entries. It first cuts the list after each policy, and only then at the
// remaining commas. So an unclosed bracket in one name cannot make the next entry a part of that name.
func splitExceptions(list string) (entries []string) {
	for line := range strings.SplitSeq(endOfException.ReplaceAllString(list, "=$1\n"), "\n") {
		entries = append(entries, splitPatterns(line)...)
	}
	return entries
}

// parseExceptions cuts each entry at the last =, because an id may contain this character.
func parseExceptions(list string) (exceptions []exception, err error) {
	isListed := map[string]bool{}
	for _, entry := range splitExceptions(list) {
		at := strings.LastIndexByte(entry, '=')
		if at < 0 {
			return nil, errValue
		}
		name, policy := entry[:at], strings.ToLower(entry[at+1:])
		if strings.TrimSpace(policy) != policy {
			return nil, errSpaces
		}
		if _, isPolicy := legacyPolicies[policy]; !isPolicy {
			return nil, errValue
		}
		if isListed[name] {
			return nil, entryError{entry, "repeats a name: keep only one entry for it"}
		}
		isListed[name] = true
		exceptions = append(exceptions, exception{name, policy})
	}
	return exceptions, nil
}

// groupPattern compiles a name that is clearly a regular expression, and returns nil for a plain group id. Ids such as a.b and
// a+b are valid regular expressions too, but they count as plain, so that they do not exempt other groups.
func groupPattern(name string) *regexp.Regexp {
	if !patternSigns.MatchString(name) {
		return nil
	}
	compiled, err := topicregex.Compile(name)
	if err != nil {
		return nil
	}
	return compiled.Regexp()
}

// doubtExceptions looks for an entry in the list that probably does not match the names that its author meant. It returns an
// explanation for the first such entry, or "".
func doubtExceptions(list string, hasPatterns bool) string {
	exceptions, _ := parseExceptions(list) // the check of the setting's value reports an invalid list
	for i, e := range exceptions {
		var doubt string
		switch {
		case anyPolicy.MatchString(e.name), foldedEntry.MatchString(e.name):
			doubt = "seems to be several entries: check the policies, and put commas between the entries"
		case strings.HasPrefix(e.name, "- "), strings.HasPrefix(e.name, "#"):
			doubt = "begins with - or #, which counts as part of the name: remove the character or the entry"
		case hasPatterns && groupPattern(e.name) != nil:
			doubt = DoubtPattern(e.name)
		case hasPatterns && (strings.ContainsAny(e.name, `*?^|[\`) || patternSigns.MatchString(e.name)):
			doubt = "is one exact name, and not a pattern: write patterns like app-.*, app-[0-9]+ or (a|b)"
		}
		if doubt != "" {
			return fmt.Sprintf("has a doubtful entry. Entry %d %s", i+1, doubt)
		}
	}
	return ""
}

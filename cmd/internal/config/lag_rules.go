package config

import (
	"fmt"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/config/timearg"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/topicregex"
)

const lagRulesName = "lag.rules"

func lagRulesKey() Key {
	return Key{
		Name: lagRulesName, Allowed: "a comma-separated list of PATTERN=TIME, PATTERN=ignore and PATTERN=ignore-topic, or empty", form: plainList,
		Doc: "Sets how far a group may fall behind before kcoord reports it as late. " +
			"`ignore` leaves a group out of findings and metrics, and `ignore-topic` does so for a topic. Example: `s3-.*=2h,test-.*=ignore`. " +
			"A pattern is a regular expression for a whole name. The first match counts.",
		parse: func(c *Config, s string) error {
			c.LagRules = lag.Rules{}
			for _, entry := range splitPatterns(s) {
				if err := addLagRule(&c.LagRules, entry); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// entryError is the error for one invalid entry of a list.
type entryError struct{ entry, problem string }

func (e entryError) Error() string {
	return fmt.Sprintf("the entry %.*q %s", maxShownBytes, e.entry, e.problem)
}

func addLagRule(rules *lag.Rules, entry string) error {
	pattern, value := cutRule(entry)
	if pattern == "" {
		return entryError{entry, "is not PATTERN=TIME, PATTERN=ignore or PATTERN=ignore-topic: write a|b for several names, or a[,]b for a comma in a name"}
	}
	compiled, err := topicregex.Compile(pattern)
	if err != nil {
		return entryError{entry, "has an invalid pattern: use a regular expression (RE2) such as .* or connect-.*"}
	}
	rule := lag.GroupRule{Pattern: compiled.Regexp(), Text: pattern}
	switch strings.ToLower(value) {
	case "ignore-topic":
		rules.IgnoredTopics = append(rules.IgnoredTopics, rule.Pattern)
		return nil
	case "ignore":
		rule.IsIgnored = true
	default:
		rule.LateAfter, err = timearg.ParseDuration(value)
		if err != nil || rule.LateAfter < diagnosis.Late {
			return entryError{entry, "has an invalid value: use ignore, ignore-topic, or a time of at least 1m, such as 90m, 2h or 1d"}
		}
	}
	rules.Groups = append(rules.Groups, rule)
	return nil
}

// cutRule splits an entry PATTERN=VALUE at its last =, because a pattern may contain this character. If the entry has no =, the
// pattern is empty.
func cutRule(entry string) (pattern, value string) {
	at := strings.LastIndexByte(entry, '=')
	return strings.TrimSpace(entry[:max(at, 0)]), strings.TrimSpace(entry[at+1:])
}

// splitPatterns splits a list at commas and line breaks. It keeps the commas of regular expressions, as in a{1,3} and a[,]b.
func splitPatterns(list string) (entries []string) {
	masked := escapesAndClasses.ReplaceAllStringFunc(list, func(s string) string { return strings.Repeat(".", len(s)) })
	start := 0
	for i, c := range masked + "," {
		if c != ',' && c != '\n' {
			continue
		}
		if entry := strings.TrimSpace(list[start:i]); entry != "" {
			entries = append(entries, entry)
		}
		start = i + 1
	}
	return entries
}

// doubtLagRules calls DoubtPattern for each pattern in a list of lag rules. It returns a warning about the first pattern that
// looks like a mistake, or "".
func doubtLagRules(list string) string {
	for _, entry := range splitPatterns(list) {
		pattern, _ := cutRule(entry)
		if doubt := DoubtPattern(pattern); doubt != "" {
			return fmt.Sprintf("has the pattern %q. It %s", pattern, doubt)
		}
	}
	return ""
}

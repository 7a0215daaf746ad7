package moves

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/topicregex"
)

// Flags are the arguments of the commands that select names by patterns.
type Flags struct {
	Patterns []string `arg:"" name:"pattern" sep:"none" help:"Names, or regular expressions (RE2) that must match the whole name, for example 'orders-.*'."`
	cli.ChangeFlags
}

// AfterApply refuses an empty pattern. It is probably an unset variable, and listings would take it for all names.
func (f *Flags) AfterApply() error {
	if slices.Contains(f.Patterns, "") {
		return errors.New("the pattern is empty: to select all names, use '.*'")
	}
	return nil
}

// Selector selects the names that match any of a command's patterns.
type Selector struct {
	patterns []string
	compiled []*topicregex.Regex
}

// Selector compiles the patterns.
func (f *Flags) Selector() (*Selector, error) {
	s := &Selector{patterns: f.Patterns}
	for _, pattern := range f.Patterns {
		re, err := topicregex.Compile(pattern)
		if err != nil {
			return nil, usererror.Errorf("%q is not a regular expression (RE2)", pattern)
		}
		s.compiled = append(s.compiled, re)
	}
	return s, nil
}

// ListPattern returns the pattern for a listing that has at least the selected names.
func (s *Selector) ListPattern() string {
	union := "(?:" + strings.Join(s.patterns, ")|(?:") + ")"
	// \Q without \E would also quote the patterns after it.
	if _, err := topicregex.Compile(union); err != nil || strings.Contains(union, `\Q`) {
		return ""
	}
	return union
}

// allNames matches the patterns that select all names. They have no typo, even if there is no name.
var allNames = regexp.MustCompile(`^\^?\.[*+]\$?$`)

// Select returns the selected names. It fails if a pattern matches none, because that is probably a typo.
func (s *Selector) Select(noun string, listed []string) (names []string, _ error) {
	for i, re := range s.compiled {
		if !slices.ContainsFunc(listed, re.Match) && !allNames.MatchString(s.patterns[i]) {
			return nil, usererror.Errorf("no %s matches %q: the pattern is a regular expression, and must match the whole name", noun, s.patterns[i])
		}
	}
	return slices.DeleteFunc(slices.Clone(listed), func(name string) bool { return !s.Matches(name) }), nil
}

// Matches reports whether a name is selected.
func (s *Selector) Matches(name string) bool {
	return slices.ContainsFunc(s.compiled, func(re *topicregex.Regex) bool { return re.Match(name) })
}

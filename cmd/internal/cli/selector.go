package cli

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/topicregex"
)

// PatternFlag is the flag --pattern of a command that works on several groups.
type PatternFlag struct {
	Pattern []string `sep:"none" placeholder:"REGEXP" help:"Select the groups whose id matches this regular expression (RE2) completely. May be repeated."`
}

// Selector selects the names that match any of a command's patterns.
type Selector struct {
	patterns []string
	compiled []*topicregex.Regex
}

// NewSelector compiles the patterns.
func NewSelector(patterns []string) (*Selector, error) {
	s := &Selector{patterns: patterns}
	for _, pattern := range patterns {
		if pattern == "" { // probably an unset shell variable; a list request would treat it as matching all names
			return nil, usererror.Errorf("the pattern is empty: give a regular expression, such as 'test-.*', or '.*' for all names")
		}
		re, err := topicregex.Compile(pattern)
		if err != nil {
			return nil, usererror.Errorf("%q is not a regular expression (RE2)", pattern)
		}
		s.compiled = append(s.compiled, re)
	}
	return s, nil
}

// ListPattern returns one pattern for a list request. It matches all selected names, and may match more.
func (s *Selector) ListPattern() string {
	union := "(?:" + strings.Join(s.patterns, ")|(?:") + ")"
	// Return "", which matches all names, if the patterns cannot be joined. For example, a \Q without \E would also quote the
	// patterns after it.
	if _, err := topicregex.Compile(union); err != nil || strings.Contains(union, `\Q`) {
		return ""
	}
	return union
}

// allNames matches the patterns that select everything, such as .*. Such a pattern is not a typo, even if there is nothing to
// select.
var allNames = regexp.MustCompile(`^\^?\.[*+]\$?$`)

// SelectsAll reports whether one of the patterns is that for all names.
func (s *Selector) SelectsAll() bool { return slices.ContainsFunc(s.patterns, allNames.MatchString) }

// Select returns the selected names. It fails if a pattern matches none, because that is probably a typo.
func (s *Selector) Select(noun string, listed []string) (names []string, _ error) {
	for i, re := range s.compiled {
		if !slices.ContainsFunc(listed, re.Match) && !allNames.MatchString(s.patterns[i]) {
			return nil, noMatch(noun, s.patterns[i])
		}
	}
	return slices.DeleteFunc(slices.Clone(listed), func(name string) bool { return !s.Matches(name) }), nil
}

// CheckEachMatches fails if a pattern matches none of the names. Unlike Select, it fails even if that pattern is '.*'.
func (s *Selector) CheckEachMatches(noun string, names []string) error {
	for i, re := range s.compiled {
		if !slices.ContainsFunc(names, re.Match) {
			return noMatch(noun, s.patterns[i])
		}
	}
	return nil
}

func noMatch(noun, pattern string) error {
	return usererror.Errorf("no %s matches %q: the pattern is a regular expression, and must match the whole name", noun, pattern)
}

// Matches reports whether a name is selected.
func (s *Selector) Matches(name string) bool {
	return slices.ContainsFunc(s.compiled, func(re *topicregex.Regex) bool { return re.Match(name) })
}

// ListMatching is ListGroups for the groups that match any of the patterns. Without patterns, it lists all groups.
// Otherwise it fails if a pattern matches no group.
func (a API) ListMatching(ctx context.Context, req *adminpb.ListGroupsRequest, patterns []string) (*adminpb.ListGroupsResponse, error) {
	if len(patterns) == 0 {
		return a.ListGroups(ctx, req)
	}
	s, err := NewSelector(patterns)
	if err != nil {
		return nil, err
	}
	req = proto.CloneOf(req)
	req.Pattern = s.ListPattern()
	resp, err := a.ListGroups(ctx, req)
	if err != nil {
		return nil, err
	}
	isOther := func(g *adminpb.ListedGroup) bool { return !s.Matches(g.GetGroup()) }
	resp.Groups, resp.BrokerGroups = slices.DeleteFunc(resp.Groups, isOther), slices.DeleteFunc(resp.BrokerGroups, isOther)
	ids := GroupIDs(slices.Concat(resp.Groups, resp.BrokerGroups))
	err = s.CheckEachMatches("group", ids)
	if reason := resp.GetBrokerUnknown(); err != nil && reason != "" {
		return nil, fmt.Errorf("a pattern matches no listed group, but the list of the broker's groups may be incomplete: %s", reason)
	}
	return resp, err
}

// GroupIDs returns the ids of listed groups.
func GroupIDs(groups []*adminpb.ListedGroup) (ids []string) {
	for _, g := range groups {
		ids = append(ids, g.GetGroup())
	}
	return ids
}

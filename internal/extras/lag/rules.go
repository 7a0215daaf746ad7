package lag

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// Rule adjusts the findings and metrics of a group. The zero value is the default.
type Rule struct {
	// IsIgnored means that kcoord reports no problems (findings) and no metrics for the group. Lists still show its lag.
	IsIgnored bool
	// LateAfter is how long a record may wait before the group counts as late. It applies only if it is longer than
	// diagnosis.Late. See diagnosis.Facts.
	LateAfter time.Duration
}

// GroupRule applies to the groups that match its pattern.
type GroupRule struct {
	Pattern *regexp.Regexp
	Text    string // the pattern as the operator wrote it
	Rule
}

// Rules is the value of the setting lag.rules. The zero value ignores only the groups of Kafka's console tools.
type Rules struct {
	Groups        []GroupRule // the first match counts
	IgnoredTopics []*regexp.Regexp
}

// Of returns the rule of a group.
func (r Rules) Of(group string) Rule {
	if rule, isListed := r.find(group); isListed {
		return rule
	}
	return Rule{IsIgnored: toolOf(group) != ""}
}

// find returns the first of the operator's rules that applies to a group.
//
// The groups of Kafka's console tools are ignored by default, and a rule that only sets LateAfter would override that default. So
// such a rule applies to a tool's group only if the rule's pattern names the tool. Otherwise a rule for all groups would make
// kcoord report problems for the tools' groups too.
func (r Rules) find(group string) (_ Rule, isListed bool) {
	tool := toolOf(group)
	for _, g := range r.Groups {
		mayApply := g.IsIgnored || strings.Contains(g.Text, tool) // tool is "" for other groups, so each rule may apply to them
		if mayApply && g.Pattern.MatchString(group) {
			return g.Rule, true
		}
	}
	return Rule{}, false
}

// IsThrowaway reports whether a group is ignored only because it belongs to a console tool, and not because of a rule. Unlike for
// other ignored groups, kcoord still exports its lag as metrics.
func (s *Snapshot) IsThrowaway(g *Group) bool {
	if !g.Rule.IsIgnored {
		return false
	}
	_, isListed := s.rules.find(g.ID)
	return !isListed
}

// IgnoresTopic reports whether a topic is left out of the lag of all groups.
func (r Rules) IgnoresTopic(topic string) bool {
	return slices.ContainsFunc(r.IgnoredTopics, func(p *regexp.Regexp) bool { return p.MatchString(topic) })
}

// toolSuffix matches the end of a default group id of Kafka's tools, such as "consumer-123" in "console-consumer-123".
var toolSuffix = regexp.MustCompile(`^(consumer-\d+|share-consumer)$`)

// toolOf returns "console" or "perf" if group is the default group id of Kafka's console consumer or performance tool. Otherwise
// it returns "".
func toolOf(group string) string {
	tool, rest, _ := strings.Cut(group, "-")
	isTool := tool == "console" || tool == "perf"
	if isTool && toolSuffix.MatchString(rest) {
		return tool
	}
	return ""
}

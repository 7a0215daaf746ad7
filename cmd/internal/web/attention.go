package web

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// Findings returns what needs attention, and what kcoord could not judge.
func (n *nowView) Findings() []finding {
	return slices.Concat(n.nodeFindings(), n.transactionFindings(), n.groupFindings(), n.unjudged())
}

func plainFinding(tone, command, format string, args ...any) finding {
	return finding{Tone: tone, Text: sentence(fmt.Sprintf(format, args...)), Command: command}
}

// nodeFindings returns the problems of kcoord itself.
func (n *nowView) nodeFindings() (all []finding) {
	add := func(tone, command, format string, args ...any) {
		all = append(all, plainFinding(tone, command, format, args...))
	}
	if n.Quorum != nil && n.Quorum.GetLeaderId() < 0 {
		add("bad", n.Command("kcoord quorum describe"), "The quorum has no leader. Check that a majority of the voters is running")
	}
	for _, node := range n.Nodes() {
		if node.IsSilent && node.Role == "voter" {
			add("bad", "", "Node %d does not respond to the leader", node.GetNodeId())
		}
		for _, warning := range node.GetWarnings() {
			add("warn", "", "Node %d: %s", node.GetNodeId(), warning)
		}
	}
	if groups := len(n.Quarantined.GetGroups()); groups > 0 {
		add("bad", n.Command("kcoord groups quarantined"), "kcoord cannot read the records of %s", count(groups, "group"))
	}
	if ids := len(n.QuarantinedTxns.GetTransactions()); ids > 0 {
		add("bad", n.Command("kcoord txns quarantined"), "kcoord cannot read the records of %s", count(ids, "transactional id"))
	}
	if r := n.Versions.GetRewrite(); r.GetUnderWay() && r.GetProblem() != "" {
		add("warn", n.Command("kcoord downgrade status"), "The downgrade to %s makes no progress: %s", r.GetTo(), r.GetProblem())
	}
	return all
}

// groupFindings returns the findings of the groups with the most serious ones.
func (n *nowView) groupFindings() (all []finding) {
	attention := n.Survey.GetAttention()
	for _, worst := range attention.GetWorst() {
		for _, f := range worst.GetGroup().GetFindings() {
			if f.GetKind() != notJudged {
				all = append(all, n.groupFinding(worst.GetGroup().GetGroup(), f))
			}
		}
	}
	// The groups that were only not judged come last, and unjudged counts them.
	listed := attention.GetWorst()
	if more := int(attention.GetCount()) - len(listed); more > 0 && (len(listed) == 0 || !isOnlyUnjudged(listed[len(listed)-1].GetGroup())) {
		all = append(all, plainFinding("warn", n.Command("kcoord groups list --only-with-findings"), "This list leaves out %s with findings", count(more, "more group")))
	}
	return all
}

func isOnlyUnjudged(g *adminpb.ListedGroup) bool {
	return !slices.ContainsFunc(g.GetFindings(), func(f *adminpb.Finding) bool { return f.GetKind() != notJudged })
}

func (n *nowView) transactionFindings() (all []finding) {
	for _, t := range oldestFirst(n.Open) {
		if id, since := t.GetTransactionalId(), openSince(t); since > 0 && n.Now.Sub(time.UnixMilli(since)) >= longOpen && len(all) < maxExamples {
			all = append(all, finding{Tone: "warn", Noun: "Transaction", Name: id, Link: txnLink(id), Text: fmt.Sprintf(
				"has been open for %s. Consumers with read_committed wait for it.", n.Ago(since))})
		}
	}
	return all
}

// unjudged says how many groups were not judged, and why.
func (n *nowView) unjudged() (all []finding) {
	s := n.Survey
	add := func(isTrue bool, tone, format string, args ...any) {
		if isTrue {
			all = append(all, plainFinding(tone, "", format, args...))
		}
	}
	switch groups := s.GetTotals().GetUnjudgedGroups(); {
	case n.IsOlderRelease():
		add(true, "warn", "kcoord has not judged %s: the quorum's leader runs an older release", count(s.GetTotals().GetGroups(), "group"))
	case s.GetLagPending():
		add(true, "info", "kcoord has not judged the groups yet: it is still computing their lag")
	case groups > 0:
		f := plainFinding("warn", "", "kcoord could not judge %s", count(groups, "group"))
		if f.Examples = n.unjudgedExamples(); len(f.Examples) < int(groups) {
			f.Command = n.Command("kcoord groups list")
		}
		all = append(all, f)
	}
	reason := cmp.Or(s.GetEndsUnknown(), s.GetOffsetsUnknown())
	add(reason != "", "warn", "The lag of some groups is unknown: %s", reason)
	add(s.GetBrokerPending(), "info", "kcoord has not judged the broker's groups yet: it is still listing them")
	add(s.GetBrokerUnknown() != "", "warn", "Groups of the broker may be missing: %s", s.GetBrokerUnknown())
	for _, warning := range n.Deleted.GetWarnings() {
		add(s.GetSampled() == "" || !strings.Contains(warning, s.GetSampled()), "warn", "%s", warning) // Sampled has its own notice
	}
	return all
}

// unjudgedExamples returns one group for each reason.
func (n *nowView) unjudgedExamples() (examples []finding) {
	for _, worst := range n.Survey.GetAttention().GetWorst() {
		for _, f := range worst.GetGroup().GetFindings() {
			example := n.groupFinding(worst.GetGroup().GetGroup(), f)
			if f.GetKind() == notJudged && len(examples) < maxExamples && !slices.ContainsFunc(examples, func(e finding) bool { return e.Text == example.Text }) {
				examples = append(examples, example)
			}
		}
	}
	return examples
}

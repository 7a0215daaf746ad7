package web

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

// maxUnfolded is the number of findings about groups and transactions that stay visible in a long list.
const maxUnfolded = 3

// Findings returns what needs attention, and what kcoord could not judge.
func (n *nowView) Findings() []finding {
	groups, leftOut := n.groupFindings()
	return slices.Concat(n.nodeFindings(), fold(n.sharedAccidents()), fold(slices.Concat(groups, n.transactionFindings())), leftOut, n.unjudged())
}

// fold hides the end of a long list behind one line, so that the table of groups stays in sight.
func fold(all []finding) []finding {
	if len(all) <= maxUnfolded+1 {
		return all
	}
	rest := finding{Tone: "warn", Folded: all[maxUnfolded:]}
	if slices.ContainsFunc(rest.Folded, func(f finding) bool { return f.Tone == "bad" }) {
		rest.Tone = "bad"
	}
	return append(all[:maxUnfolded:maxUnfolded], rest)
}

func plainFinding(tone, command, format string, args ...any) finding {
	return finding{Tone: tone, Text: sentence(fmt.Sprintf(format, args...)), Command: command}
}

// nodeFindings returns the problems of kcoord itself.
func (n *nowView) nodeFindings() (all []finding) {
	for _, p := range cli.CoordinatorProblems(n.Quorum, n.Quarantined, n.QuarantinedTxns, n.Versions) {
		tone, command := "warn", text(p.Command)
		if p.IsSevere() {
			tone = "bad"
		}
		if strings.HasPrefix(command, "kcoord ") {
			command += n.adminFlags()
		}
		all = append(all, plainFinding(tone, command, "%s", p.Text))
	}
	return all
}

// sharedAccidents returns one finding for each command that has changed several groups.
func (n *nowView) sharedAccidents() (all []finding) {
	for _, a := range n.Survey.GetSharedAccidents() {
		f := finding{
			Tone: "warn", Text: text(a.GetText()), Since: new(n.Time(a.GetSinceMs())), Age: n.Ago(a.GetSinceMs()),
			Groups: a.GetGroups(), Unnamed: int(a.GetGroupCount()) - len(a.GetGroups()), Command: text(a.GetCommand()) + n.adminFlags(),
		}
		if f.isUndo() {
			f.Note = "Stop the consumers of these groups before you run this command. It shows its plan and asks first."
		}
		all = append(all, f)
	}
	return all
}

// groupFindings returns the findings of groupsWithFindings, and counts the other groups that have some.
func (n *nowView) groupFindings() (all, leftOut []finding) {
	listed := n.groupsWithFindings()
	more := int(n.Survey.GetAttention().GetCount()) - len(listed)
	all = n.findingsOf(listed)
	if n.isNarrowed() {
		slices.SortStableFunc(all, func(a, b finding) int { return cmp.Compare(a.Tone, b.Tone) }) // "bad" before "warn"
		if more > 0 {
			leftOut = append(leftOut, n.leftOut("This list covers the groups in the table below. It leaves out %s with findings", count(more, "other group")))
		}
		return all, leftOut
	}
	// The groups that were only not judged come last, and unjudged counts them.
	if more > 0 && (len(listed) == 0 || !isOnlyUnjudged(listed[len(listed)-1])) {
		leftOut = append(leftOut, n.leftOut("This list leaves out %s with findings", count(more, "more group")))
	}
	return all, leftOut
}

// groupsWithFindings returns the most urgent groups. After a search or with a filter, it returns those in the table.
func (n *nowView) groupsWithFindings() (groups []*adminpb.ListedGroup) {
	if n.isNarrowed() {
		return slices.DeleteFunc(slices.Clone(n.Survey.GetGroups()), func(g *adminpb.ListedGroup) bool { return len(g.GetFindings()) == 0 })
	}
	for _, worst := range n.Survey.GetAttention().GetWorst() {
		groups = append(groups, worst.GetGroup())
	}
	return groups
}

func (n *nowView) isNarrowed() bool { return n.Search != "" || n.IsFiltered() }

func (n *nowView) findingsOf(groups []*adminpb.ListedGroup) (all []finding) {
	for _, g := range groups {
		for _, f := range g.GetFindings() {
			if f.GetKind() != notJudged {
				all = append(all, n.groupFinding(g.GetGroup(), f))
			}
		}
	}
	return all
}

func (n *nowView) leftOut(format, groups string) finding {
	return plainFinding("warn", n.Command("kcoord groups list --only-with-findings"), format, groups)
}

func isOnlyUnjudged(g *adminpb.ListedGroup) bool {
	return !slices.ContainsFunc(g.GetFindings(), func(f *adminpb.Finding) bool { return f.GetKind() != notJudged })
}

func (n *nowView) transactionFindings() (all []finding) {
	for _, t := range oldestFirst(n.Open) {
		text := cli.WaitingMarkers(t, n.Now)
		if since := openSince(t); text == "" && since > 0 && n.Now.Sub(time.UnixMilli(since)) >= cli.LongOpen {
			text = fmt.Sprintf("has been open for %s. Consumers with read_committed wait for it.", n.Ago(since))
		}
		if id := t.GetTransactionalId(); text != "" && len(all) < maxExamples {
			all = append(all, finding{Tone: "warn", Noun: "Transaction", Name: id, Link: txnLink(id), Text: text})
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
	case s.GetLagPending() && n.brokerProblem != nil:
		add(true, "warn", "kcoord cannot judge the groups: %s", n.brokerProblem)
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
	if n.brokerProblem != nil {
		add(s.GetBrokerPending(), "warn", "kcoord cannot list the broker's groups: %s", n.brokerProblem)
	} else {
		add(s.GetBrokerPending(), "info", "kcoord has not judged the broker's groups yet: it is waiting for the broker to list them")
	}
	add(s.GetBrokerUnknown() != "", "warn", "Groups of the broker may be missing: %s", s.GetBrokerUnknown())
	for _, warning := range n.Deleted.GetWarnings() {
		add(s.GetSampled() == "" || !strings.Contains(warning, s.GetSampled()), "warn", "%s", warning) // Sampled has its own notice
	}
	return all
}

// unjudgedExamples returns one group for each reason.
func (n *nowView) unjudgedExamples() (examples []finding) {
	for _, g := range n.groupsWithFindings() {
		for _, f := range g.GetFindings() {
			example := n.groupFinding(g.GetGroup(), f)
			if f.GetKind() == notJudged && len(examples) < maxExamples && !slices.ContainsFunc(examples, func(e finding) bool { return e.Text == example.Text }) {
				examples = append(examples, example)
			}
		}
	}
	return examples
}

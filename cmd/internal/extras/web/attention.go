package web

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/health"
)

// maxUnfolded is the number of findings that stay visible in a long list.
const maxUnfolded = 3

// IsHealthy reports whether nothing needs attention.
func (n *nowView) IsHealthy() bool { return health.IsHealthy(n.Status) }

// Findings returns the entries of the server's status: the problems that need attention, and the parts whose state is unknown.
// Only the server decides what counts as a problem.
func (n *nowView) Findings() []finding {
	var ofKcoord, shared, ofGroups, ofTxns []finding
	for _, p := range n.Status.GetAttention() {
		switch {
		case p.Finding != nil:
			ofGroups = append(ofGroups, n.groupFinding(p.GetGroup(), p.GetFinding()))
		case p.SharedAccident != nil:
			shared = append(shared, n.sharedAccident(p.GetSharedAccident()))
		case p.TransactionalId != nil:
			ofTxns = append(ofTxns, n.txnProblem(p))
		default:
			ofKcoord = append(ofKcoord, n.problem(p))
		}
	}
	leftOut := n.leftOut("This list leaves out %s with findings", "more group", int(n.Status.GetGroupsWithFindings()), ofGroups)
	if n.isNarrowed() { // omit the findings about accidents of several groups, because each affected group in the table has its own finding
		shared, ofGroups = nil, n.findingsInTable()
		leftOut = n.leftOut("This list covers the groups in the table below. It leaves out %s with findings", "other group",
			int(n.Survey.GetAttention().GetCount()), ofGroups)
	}
	return slices.Concat(ofKcoord, fold(shared), fold(slices.Concat(ofGroups, ofTxns)), leftOut, n.unknownParts())
}

func (n *nowView) isNarrowed() bool { return n.Search != "" || n.IsFiltered() }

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

func (n *nowView) problem(p *adminpb.Problem) finding {
	f := finding{Key: short(p.GetKind()) + " " + short(p.GetTransactionalId()), Tone: "warn", Text: n.Advice(text(p.GetText())), Command: n.Advice(p.GetCommand())}
	if p.GetSevere() {
		f.Tone = "bad"
	}
	return f
}

// txnProblem converts a problem of a transaction to a finding. If the problem's text begins with the transaction's name, that
// name becomes a link.
func (n *nowView) txnProblem(p *adminpb.Problem) finding {
	f, id := n.problem(p), p.GetTransactionalId()
	if rest, ok := strings.CutPrefix(p.GetText(), "Transaction "+health.ShortName(id)+" "); ok {
		f.Noun, f.Name, f.Link, f.Text = "Transaction", id, txnLink(id), n.Advice(text(rest))
	}
	return f
}

// sharedAccident returns the finding about a command that has changed the offsets of several groups by accident.
func (n *nowView) sharedAccident(a *adminpb.SharedAccident) finding {
	f := finding{
		Key: fmt.Sprint("accident ", a.GetSinceMs()), Tone: "warn", Text: n.Advice(text(a.GetText())), Since: new(n.Time(a.GetSinceMs())), Age: n.Ago(a.GetSinceMs()),
		Groups: a.GetGroups(), Unnamed: int(a.GetGroupCount()) - len(a.GetGroups()), Command: n.Advice(text(a.GetCommand())),
		DismissCommand: n.Advice(text(a.GetDismissCommand())),
	}
	if f.isUndo() {
		f.Note = "Stop the consumers of these groups before you run this command. It shows its plan and asks first."
	}
	return f
}

// findingsInTable returns the findings of the groups in the table. The page normally lists the findings of the most urgent
// groups. After a search or with a filter, it lists the result of findingsInTable instead.
func (n *nowView) findingsInTable() (all []finding) {
	for _, g := range n.Survey.GetGroups() {
		for _, f := range g.GetFindings() {
			all = append(all, n.groupFinding(g.GetGroup(), f))
		}
	}
	slices.SortStableFunc(all, func(a, b finding) int { return cmp.Compare(a.Tone, b.Tone) }) // "bad" before "warn"
	return all
}

// leftOut returns a line that says how many more groups have findings than the page shows, or nil if it shows all.
func (n *nowView) leftOut(format, noun string, total int, shown []finding) []finding {
	isShown := map[string]bool{}
	for _, f := range shown {
		isShown[f.Name] = true
	}
	if total <= len(isShown) {
		return nil
	}
	return []finding{{Key: "left out", Tone: "warn", Text: sentence(fmt.Sprintf(format, count(total-len(isShown), noun))), Command: n.Command("kcoord groups list --only-with-findings")}}
}

func (n *nowView) unknownParts() (all []finding) {
	for _, u := range n.Status.GetUnknown() {
		all = append(all, finding{Key: "unknown", Tone: "warn", Text: sentence(fmt.Sprintf("Unknown (%s): %s", strings.Join(u.GetParts(), ", "), n.Advice(u.GetReason())))})
	}
	return all
}

// HistoryWarnings says what the list of deleted groups may lack.
func (n *nowView) HistoryWarnings() []string {
	sampled := n.Survey.GetSampled() // the page shows this warning in a separate notice
	return slices.DeleteFunc(slices.Clone(n.Deleted.GetWarnings()), func(w string) bool { return sampled != "" && strings.Contains(w, sampled) })
}

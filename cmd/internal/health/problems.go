package health

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/text/table"
)

const (
	// longOpen is the age from which a transaction needs attention.
	longOpen = time.Minute
	// longMarkerWait is how long a transaction may wait for its markers before it needs attention. It is longer than Kafka takes
	// to replace the dead leader of a partition.
	longMarkerWait = 10 * time.Second
	// maxName limits the width of a group id, transactional id or topic name in a problem's text, in columns.
	maxName = 60
)

// ShortName quotes a name and shortens it for use in the text of a problem.
func ShortName(name string) string { return table.Fit(strconv.Quote(name), maxName) }

func count(n int, noun string) string { return table.Count(int64(n), noun) }

func sentence(text string) string { return table.Plain(strings.TrimSuffix(text, ".") + ".") }

func newProblem(kind, command, format string, args ...any) *adminpb.Problem {
	return &adminpb.Problem{Kind: kind, Text: sentence(fmt.Sprintf(format, args...)), Command: table.Plain(command)}
}

func severe(p *adminpb.Problem) *adminpb.Problem {
	p.Severe = true
	return p
}

// problemsOf puts the problems of kcoord itself first, because they can cause the others.
func problemsOf(a *answers, now time.Time) []*adminpb.Problem {
	return slices.Concat(
		pathProblems(a), ownProblems(a.node.GetCondition()), checkProblems(a), listenerProblems(a), othersProblems(a), quorumProblems(a.quorum.resp),
		recordProblems(a), doubtProblems(a.inDoubt.resp), refusalProblems(a), txnIDProblems(a.txns.resp),
		hangingProblems(a), waitingMarkers(a.open.resp, now), longTransactions(a.open.resp, now),
		sharedAccidents(a.survey.resp), groupProblems(a.survey.resp))
}

// recordProblems returns the problems of the stored records and their versions.
func recordProblems(a *answers) (all []*adminpb.Problem) {
	if n := len(a.quarantined.resp.GetGroups()); n > 0 {
		all = append(all, severe(newProblem("quarantine", "kcoord groups quarantined", "kcoord cannot read the records of %s", count(n, "group"))))
	}
	if n := len(a.quarantinedTxns.resp.GetTransactions()); n > 0 {
		all = append(all, severe(newProblem("quarantine", "kcoord txns quarantined", "kcoord cannot read the records of %s", count(n, "transactional id"))))
	}
	for _, low := range a.versions.resp.GetClusterFeatures().GetTooLow() {
		all = append(all, newProblem("low-feature", low.GetCommand(), "%s", low.GetText()))
	}
	if r := a.versions.resp.GetRewrite(); r.GetUnderWay() && r.GetProblem() != "" {
		all = append(all, newProblem("downgrade", "kcoord downgrade status", "The downgrade to %s makes no progress: %s", r.GetTo(), r.GetProblem()))
	}
	return append(all, unservedProblems(a.versions.resp)...)
}

// unservedProblems reports the clients that kcoord refuses because a downgrade has turned off a feature that they need.
func unservedProblems(v *adminpb.DescribeVersionsResponse) (all []*adminpb.Problem) {
	u := v.GetUnserved()
	command := shell.Command("kcoord upgrade --to %s", u.GetUpgradeTo())
	if groups := u.GetGroups(); len(groups) > 0 {
		all = append(all, severe(newProblem("unserved-clients", command,
			"kcoord has refused the consumers of group %s, because its group.version is 0. Undo the downgrade, or restart them with group.protocol=classic",
			table.List(groups, len(groups), 1, ShortName))))
	}
	if ids := u.GetTransactionalIds(); len(ids) > 0 {
		all = append(all, severe(newProblem("unserved-clients", command,
			"kcoord has refused the producer of transactional id %s, because its metadata.version %s has no transactions. Undo the downgrade",
			table.List(ids, len(ids), 1, ShortName), v.GetMetadataVersion())))
	}
	return all
}

func doubtProblems(list *adminpb.ListInDoubtResponse) []*adminpb.Problem {
	n := len(list.GetTransactions())
	if n == 0 {
		return nil
	}
	return []*adminpb.Problem{severe(newProblem("in-doubt", "kcoord txns in-doubt",
		"kcoord has %s in doubt. Consumers with read_committed wait until you run kcoord txns commit or kcoord txns abort --in-doubt", count(n, "transaction")))}
}

// refusalProblems reports refused commits and refused old clients. It omits the refused commits if each affected group already
// has a finding about them.
func refusalProblems(a *answers) (all []*adminpb.Problem) {
	if countRefused(a) > len(refusedInFindings(a.survey.resp)) {
		checks := a.memberChecks.resp.GetChecks()
		names := table.List(checks, len(checks), 1, func(c *adminpb.MemberCheck) string { return ShortName(c.GetGroup()) })
		all = append(all, newProblem("member-check", "kcoord groups member-check", "kcoord has refused commits without a member in group %s", names))
	}
	if n := countDenied(a.oldClients.resp); n > 0 {
		all = append(all, newProblem("old-clients", "kcoord clients list --old", "This node has refused %s since its start", count(n, "old client")))
	}
	return all
}

func txnIDProblems(list *adminpb.ListTransactionsResponse) (all []*adminpb.Problem) {
	var bypassed, unmoved int
	for _, x := range slices.Concat(list.GetTransactions(), list.GetBrokerTransactions()) {
		if x.GetBypass() != "" {
			bypassed++
		}
		if x.GetMoveProblem() != "" {
			unmoved++
		}
	}
	if bypassed > 0 {
		all = append(all, newProblem("bypass", "kcoord txns list --owner kcoord", "Producers use %s of kcoord directly at the broker", count(bypassed, "transactional id")))
	}
	if unmoved > 0 {
		all = append(all, newProblem("move", "kcoord txns list", "%s could not move", count(unmoved, "transactional id")))
	}
	return all
}

// waitingMarkers returns a problem if a transaction has waited too long for its markers. It reports only the first such
// transaction, because the others usually wait for the same reason.
func waitingMarkers(open *adminpb.ListOpenTransactionsResponse, now time.Time) []*adminpb.Problem {
	for _, t := range open.GetTransactions() {
		if waited, isLong := markerWait(t, now); isLong {
			return []*adminpb.Problem{txnProblem("waiting-markers", t, "ended %s ago, but consumers with read_committed wait for %s", formatAge(waited), t.GetPending())}
		}
	}
	return nil
}

// markerWait returns the time since a transaction was decided, and whether its markers need attention.
func markerWait(t *adminpb.DescribedTransaction, now time.Time) (_ time.Duration, isLong bool) {
	isDecided := t.GetState() == "PrepareCommit" || t.GetState() == "PrepareAbort"
	waited := now.Sub(time.UnixMilli(t.GetUpdatedMs()))
	return waited, isDecided && !t.GetAtBroker() && t.GetPending() != "" && waited >= longMarkerWait
}

// longTransactions checks the oldest open transaction at kcoord, and the oldest at the broker. It returns a problem for each that
// has been open for at least longOpen. It skips a transaction whose markers are overdue, because waitingMarkers reports that.
func longTransactions(open *adminpb.ListOpenTransactionsResponse, now time.Time) (all []*adminpb.Problem) {
	own, atBroker := open.GetTransactions(), open.GetBrokerTransactions()
	for _, t := range slices.Concat(own[:min(len(own), 1)], atBroker[:min(len(atBroker), 1)]) {
		since := cmp.Or(t.GetStartedMs(), t.GetUpdatedMs())
		age := now.Sub(time.UnixMilli(since))
		if _, waitsForMarkers := markerWait(t, now); since > 0 && age >= longOpen && !waitsForMarkers {
			all = append(all, txnProblem("long-transaction", t, "has been open for %s, and consumers with read_committed wait for it", formatAge(age)))
		}
	}
	return all
}

// txnProblem returns a problem of a transaction. Its text begins with the transaction's name, and format and args complete the
// sentence.
func txnProblem(kind string, t *adminpb.DescribedTransaction, format string, args ...any) *adminpb.Problem {
	id := t.GetTransactionalId()
	command := shell.Command("kcoord txns describe %s", id)
	if t.GetAtBroker() {
		command = shell.Command("kcoord txns list --longer-than %s", longOpen)
	}
	p := newProblem(kind, command, "Transaction %s %s", ShortName(id), fmt.Sprintf(format, args...))
	p.TransactionalId = &id
	return p
}

func formatAge(d time.Duration) string { return cli.FormatLagTime(new(d.Seconds())) }

// sharedAccidents returns one problem for each accident, such as a reset by another tool, that has changed the offsets of several
// groups.
func sharedAccidents(survey *adminpb.SurveyGroupsResponse) (all []*adminpb.Problem) {
	for _, a := range survey.GetSharedAccidents() {
		p := newProblem("shared-accident", a.GetCommand(), "%s", a.GetText())
		p.SharedAccident = a
		all = append(all, p)
	}
	return all
}

func groupProblems(survey *adminpb.SurveyGroupsResponse) (all []*adminpb.Problem) {
	for _, worst := range survey.GetAttention().GetWorst() {
		id := worst.GetGroup().GetGroup()
		for _, f := range worst.GetGroup().GetFindings() {
			if survey.GetLagPending() && f.GetKind() == string(diagnosis.NotJudged) { // the status reports the pending lag once, not for each group
				continue
			}
			command := cmp.Or(f.GetCommand(), shell.Command("kcoord groups describe %s", id))
			p := newProblem(f.GetKind(), command, "Group %s %s", ShortName(id), f.GetText())
			p.Group, p.Finding, p.Severe = &id, f, f.GetSevere()
			all = append(all, p)
		}
	}
	return all
}

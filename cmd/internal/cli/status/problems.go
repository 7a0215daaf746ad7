package status

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/shell"
	"github.com/kcoord/kcoord/internal/table"
)

// problem is something that needs attention.
type problem struct {
	Kind    string   `yaml:"kind"` // for a group, the kind of its finding
	Group   *groupID `yaml:"group,omitempty"`
	Text    string   `yaml:"text"`
	Command string   `yaml:"command"` // empty if no command helps
}

// groupID may contain any characters.
type groupID string

// MarshalYAML always uses quotes. Otherwise some names, such as "<<", would not stay strings.
func (id groupID) MarshalYAML() (any, error) {
	return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: string(id)}, nil
}

// maxName limits the columns of a name in a sentence.
const maxName = 60

func shortName(name string) string { return table.Fit(strconv.Quote(name), maxName) }

func newProblem(kind, command, format string, args ...any) problem {
	text := strings.TrimSuffix(fmt.Sprintf(format, args...), ".") + "."
	return problem{Kind: kind, Text: table.Plain(text), Command: table.Plain(command)}
}

// problemsOf puts the problems of kcoord itself first, because they can cause the others.
func problemsOf(a *answers, now time.Time) []problem {
	all := nodeProblems(a.node)
	for _, p := range cli.CoordinatorProblems(a.quorum.resp, a.quarantined.resp, a.quarantinedTxns.resp, a.versions.resp) {
		all = append(all, newProblem(p.Kind, p.Command, "%s", p.Text))
	}
	return slices.Concat(all, refusalProblems(a), txnIDProblems(a.txns.resp), waitingMarkers(a.open.resp, now), longTransactions(a.open.resp, now),
		sharedAccidents(a.survey.resp), groupProblems(a.survey.resp))
}

func nodeProblems(node *adminpb.DescribeNodeResponse) (all []problem) {
	c := node.GetCondition()
	// kcoord check needs the server's settings, which the API does not reveal.
	check := "Run kcoord check with the flags of this kcoord"
	if node.GetWatchesOnly() {
		check = "Run kcoord check --watch with the flags of this kcoord"
	}
	if reason := c.GetBrokersUnknown(); reason != "" {
		all = append(all, newProblem("brokers", "", "This node has no broker: %s. %s", reason, check))
	}
	if text := c.GetProblem(); text != "" && text != c.GetBrokersUnknown() {
		all = append(all, newProblem("readiness", "", "The readiness check says: %s", text))
	}
	if ids := c.GetMissingBrokers(); len(ids) > 0 {
		all = append(all, newProblem("brokers", "", "The internal topics have replicas on brokers that are down: %s. Start these brokers", cli.FormatRanges(ids)))
	}
	if ids := c.GetBrokersWithoutSidecar(); len(ids) > 0 {
		all = append(all, newProblem("brokers", "", "Clients can bypass kcoord, because the internal topics have replicas on brokers without a sidecar: %s. %s",
			cli.FormatRanges(ids), check))
	}
	return all
}

// refusalProblems leaves refused groups to their findings, if each has one.
func refusalProblems(a *answers) (all []problem) {
	if countRefused(a) > len(refusedInFindings(a.survey.resp)) {
		checks := a.memberChecks.resp.GetChecks()
		names := table.List(checks, len(checks), 1, func(c *adminpb.MemberCheck) string { return shortName(c.GetGroup()) })
		all = append(all, newProblem("member-check", "kcoord groups member-check", "kcoord has refused commits without a member in group %s", names))
	}
	if n := countDenied(a.oldClients.resp); n > 0 {
		all = append(all, newProblem("old-clients", "kcoord clients list --old", "This node has refused %s since its start", count(n, "old client")))
	}
	return all
}

func txnIDProblems(list *adminpb.ListTransactionsResponse) (all []problem) {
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

// waitingMarkers names one transaction, because the others usually wait for the same reason.
func waitingMarkers(open *adminpb.ListOpenTransactionsResponse, now time.Time) []problem {
	for _, t := range open.GetTransactions() {
		if id, text := t.GetTransactionalId(), cli.WaitingMarkers(t, now); text != "" {
			return []problem{newProblem("waiting-markers", shell.Command("kcoord txns describe %s", id), "Transaction %s %s", shortName(id), text)}
		}
	}
	return nil
}

// longTransactions names the oldest transaction of each owner.
func longTransactions(open *adminpb.ListOpenTransactionsResponse, now time.Time) (all []problem) {
	own, atBroker := open.GetTransactions(), open.GetBrokerTransactions()
	for _, t := range slices.Concat(own[:min(len(own), 1)], atBroker[:min(len(atBroker), 1)]) {
		since := cmp.Or(t.GetStartedMs(), t.GetUpdatedMs())
		age := now.Sub(time.UnixMilli(since))
		if since <= 0 || age < cli.LongOpen || cli.WaitingMarkers(t, now) != "" {
			continue
		}
		command := shell.Command("kcoord txns describe %s", t.GetTransactionalId())
		if t.GetAtBroker() {
			command = shell.Command("kcoord txns list --longer-than %s", cli.LongOpen)
		}
		all = append(all, newProblem("long-transaction", command, "Transaction %s has been open for %s. Consumers with read_committed wait for it",
			shortName(t.GetTransactionalId()), cli.FormatLagTime(new(age.Seconds()))))
	}
	return all
}

// sharedAccidents returns one problem for each command that has changed several groups.
func sharedAccidents(survey *adminpb.SurveyGroupsResponse) (all []problem) {
	for _, a := range survey.GetSharedAccidents() {
		all = append(all, newProblem("shared-accident", a.GetCommand(), "%s", a.GetText()))
	}
	return all
}

func groupProblems(survey *adminpb.SurveyGroupsResponse) (all []problem) {
	for _, worst := range survey.GetAttention().GetWorst() {
		id := worst.GetGroup().GetGroup()
		for _, f := range worst.GetGroup().GetFindings() {
			if survey.GetLagPending() && f.GetKind() == string(diagnosis.NotJudged) { // the report says that once for all groups
				continue
			}
			command := cmp.Or(f.GetCommand(), shell.Command("kcoord groups describe %s", id))
			p := newProblem(f.GetKind(), command, "Group %s %s", shortName(id), f.GetText())
			p.Group = new(groupID(id))
			all = append(all, p)
		}
	}
	return all
}

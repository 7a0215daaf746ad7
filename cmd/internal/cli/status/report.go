package status

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/table"
)

// report is the output of -o json. A nil pointer means that a value is unknown, or that a watch has no such thing.
type report struct {
	Healthy   bool      `yaml:"healthy"` // Attention and Unknown are empty
	Setup     setup     `yaml:"setup"`
	Brokers   *brokers  `yaml:"brokers"`
	Quorum    *quorum   `yaml:"quorum"`
	Versions  versions  `yaml:"versions"`
	Groups    owners    `yaml:"groups"`
	TxnIDs    owners    `yaml:"transactional_ids"`
	Refusals  refusals  `yaml:"refusals"`
	Findings  *findings `yaml:"findings"`
	Attention []problem `yaml:"attention"`
	Unknown   []gap     `yaml:"unknown"`
}

type setup struct {
	Kind       string `yaml:"kind"` // dev, sidecar, gateway or watch; serve if an older server does not say which
	Advertised string `yaml:"advertised"`
	Upstream   string `yaml:"upstream"`
	NodeID     *int32 `yaml:"node_id"`
}

type brokers struct {
	Listed  []int32 `yaml:"listed"`
	Missing []int32 `yaml:"missing"`
}

type quorum struct {
	IsAlone   bool   `yaml:"alone"`
	LeaderID  *int32 `yaml:"leader_id"`
	Voters    int    `yaml:"voters"`
	Observers int    `yaml:"observers"`
}

type versions struct {
	IsDowngrading bool    `yaml:"downgrading,omitempty"`
	Kcoord        string  `yaml:"kcoord"`
	Records       *string `yaml:"metadata_version"`
	Cluster       *string `yaml:"cluster_metadata_version"`
}

// owners counts names by their owner.
type owners struct {
	Kcoord *int `yaml:"kcoord"`
	Broker *int `yaml:"broker"`
}

type refusals struct {
	Groups     *int `yaml:"groups"`      // whose transactional commits kcoord refuses
	OldClients *int `yaml:"old_clients"` // that this node refuses
}

// findings describes the findings of all groups, except shared accidents. Attention has only the most urgent ones.
type findings struct {
	Groups int   `yaml:"groups"`
	AgeMs  int64 `yaml:"age_ms"`
}

// gap names the parts that are unknown or incomplete for one reason.
type gap struct {
	Parts  []string `yaml:"parts"`
	Reason string   `yaml:"reason"`
}

func newReport(a *answers, now time.Time) *report {
	r := &report{Attention: problemsOf(a, now)}
	r.addNode(a.node)
	r.addQuorum(a)
	r.addVersions(a)
	r.addGroups(a)
	r.addTxnIDs(a)
	r.addRefusals(a)
	r.addFindings(a)
	r.noteUnknown("open transactions", cmp.Or(a.open.failure(), a.brokersUnknown(), a.open.resp.GetBrokerUnknown()))
	r.noteUnknown("quarantine", cmp.Or(a.quarantined.failure(), a.quarantinedTxns.failure()))
	r.Healthy = len(r.Attention)+len(r.Unknown) == 0
	return r
}

// noteUnknown does nothing if the reason is empty.
func (r *report) noteUnknown(part, reason string) {
	if reason == "" {
		return
	}
	reason = table.Plain(reason)
	if i := slices.IndexFunc(r.Unknown, func(g gap) bool { return g.Reason == reason }); i >= 0 {
		r.Unknown[i].Parts = append(r.Unknown[i].Parts, part)
		return
	}
	r.Unknown = append(r.Unknown, gap{Parts: []string{part}, Reason: reason})
}

func (r *report) addNode(node *adminpb.DescribeNodeResponse) {
	r.Setup = setup{Kind: setupKind(node), Advertised: node.GetAdvertised(), Upstream: node.GetUpstream()}
	c := node.GetCondition()
	if c == nil {
		r.noteUnknown("readiness", olderRelease)
		r.noteUnknown("brokers", olderRelease)
		return
	}
	r.Setup.NodeID = c.NodeId
	r.noteUnknown("brokers", c.GetBrokersUnknown())
	if c.GetBrokersUnknown() == "" {
		r.Brokers = &brokers{Listed: c.GetBrokers(), Missing: c.GetMissingBrokers()}
	}
}

func setupKind(node *adminpb.DescribeNodeResponse) string {
	switch {
	case node.GetCondition() != nil:
		return node.GetCondition().GetSetup()
	case node.GetWatchesOnly():
		return "watch"
	case node.GetUpstream() == "":
		return "dev"
	}
	return "serve"
}

func (r *report) addQuorum(a *answers) {
	switch q := a.quorum.resp; {
	case grpcstatus.Code(a.quorum.err) == codes.FailedPrecondition:
		r.Quorum = &quorum{IsAlone: true}
	case q == nil:
		r.noteUnknown("quorum", a.quorum.failure())
	default:
		r.Quorum = &quorum{Voters: len(q.GetVoters()), Observers: len(q.GetObservers())}
		if q.GetLeaderId() >= 0 {
			r.Quorum.LeaderID = new(q.GetLeaderId())
		}
	}
}

func (r *report) addVersions(a *answers) {
	r.noteUnknown("versions", a.versions.failure())
	r.Versions.IsDowngrading = a.versions.resp.GetRewrite().GetUnderWay()
	r.Versions.Kcoord = a.node.GetVersion()
	if v := a.versions.resp.GetMetadataVersion(); v != "" {
		r.Versions.Records = &v
	}
	if v := a.node.GetCondition().GetClusterMetadataVersion(); v != "" {
		r.Versions.Cluster = &v
	}
}

func (r *report) addGroups(a *answers) {
	s := a.survey.resp
	if s == nil {
		r.noteUnknown("groups", a.survey.failure())
		return
	}
	all, atBroker := int(s.GetTotals().GetGroups()), int(s.GetTotals().GetBrokerGroups())
	r.Groups.Kcoord = new(all - atBroker)
	reason := cmp.Or(a.brokersUnknown(), s.GetBrokerUnknown())
	if reason == "" && s.GetBrokerPending() {
		reason = "the broker has not listed them yet"
	}
	r.noteUnknown("the broker's groups", reason)
	if reason == "" {
		r.Groups.Broker = &atBroker
	}
}

func (r *report) addTxnIDs(a *answers) {
	list := a.txns.resp
	if list == nil {
		r.noteUnknown("transactional ids", a.txns.failure())
		return
	}
	own := 0
	for _, x := range list.GetTransactions() {
		if x.GetOwner() != admin.OwnerBroker { // the list can have ids that were just given back
			own++
		}
	}
	r.TxnIDs.Kcoord = &own
	if reason := cmp.Or(a.brokersUnknown(), list.GetBrokerUnknown()); reason != "" {
		r.noteUnknown("the broker's transactional ids", reason)
		return
	}
	r.TxnIDs.Broker = new(len(list.GetBrokerTransactions()))
	r.noteUnknown("bypasses", list.GetBypassUnknown())
}

func (r *report) addRefusals(a *answers) {
	r.noteUnknown("refusals", cmp.Or(a.memberChecks.failure(), a.memberChecks.resp.GetIncomplete(), a.oldClients.failure()))
	if a.memberChecks.resp != nil {
		r.Refusals.Groups = new(countRefused(a))
	}
	if a.oldClients.resp != nil {
		r.Refusals.OldClients = new(countDenied(a.oldClients.resp))
	}
}

// countRefused counts the groups without a member, and those whose stale members have caused a finding.
func countRefused(a *answers) int {
	isRefused := refusedInFindings(a.survey.resp)
	for _, c := range a.memberChecks.resp.GetChecks() {
		isRefused[c.GetGroup()] = true
	}
	return len(isRefused)
}

func refusedInFindings(survey *adminpb.SurveyGroupsResponse) map[string]bool {
	isRefused := map[string]bool{}
	for _, p := range groupProblems(survey) {
		if p.Kind == string(diagnosis.CommitsRefused) {
			isRefused[string(*p.Group)] = true
		}
	}
	return isRefused
}

// countDenied counts each client once. The list has a row for each of its request versions.
func countDenied(list *adminpb.ListOldClientsResponse) int {
	type client struct{ id, host string }
	isDenied := map[client]bool{}
	for _, c := range list.GetClients() {
		if c.GetOutcome() == "denied" {
			isDenied[client{c.GetClientId(), c.GetHost()}] = true
		}
	}
	return len(isDenied)
}

func (r *report) addFindings(a *answers) {
	switch s := a.survey.resp; {
	case s.GetAttention() == nil:
		r.noteUnknown("findings", cmp.Or(a.survey.failure(), olderRelease))
	case s.GetLagPending():
		r.noteUnknown("findings", cmp.Or(a.brokersUnknown(), "kcoord is still computing the lag: try again"))
	default:
		r.Findings = &findings{Groups: int(s.GetAttention().GetCount()), AgeMs: s.GetLagAgeMs()}
		r.noteUnknown("the lag of some groups", cmp.Or(a.brokersUnknown(), s.GetEndsUnknown(), s.GetOffsetsUnknown()))
	}
}

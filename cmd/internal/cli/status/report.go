package status

import (
	"cmp"

	"go.yaml.in/yaml/v3"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/health"
	"github.com/kcoord/kcoord/internal/cluster/sidecars"
	"github.com/kcoord/kcoord/internal/text/table"
)

// report is the output of -o json. A nil pointer means that a value is unknown, or does not apply to kcoord watch.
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
	// NotVerified lists the checks that kcoord cannot make, such as a connection that it cannot try from where it runs. It has no
	// influence on Healthy.
	NotVerified []string `yaml:"not_verified"`
}

type setup struct {
	Kind       string `yaml:"kind"` // dev, sidecar, gateway or watch
	Advertised string `yaml:"advertised"`
	Upstream   string `yaml:"upstream"`
	NodeID     *int32 `yaml:"node_id"`
	Page       string `yaml:"page,omitempty"`
}

type brokers struct {
	Listed  []int32 `yaml:"listed"`
	Missing []int32 `yaml:"missing"`

	Sidecars map[int32]string `yaml:"sidecars,omitempty"`
	needNone int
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

// owners counts how many groups or transactional ids kcoord coordinates, and how many the broker does.
type owners struct {
	Kcoord *int32 `yaml:"kcoord"`
	Broker *int32 `yaml:"broker"`
	// NewAtBroker is true if all new ones stay with the broker.
	NewAtBroker *bool `yaml:"new_at_broker,omitempty"`
}

type refusals struct {
	Groups     *int32 `yaml:"groups"`      // the number of groups whose transactional commits kcoord refuses
	OldClients *int32 `yaml:"old_clients"` // the number of old clients that this node has refused
}

// findings gives the number of groups in which kcoord has found a problem, and the age of that number. The number leaves out
// accidents in which one command has changed several groups. It may include groups that are not in report.Attention, which lists
// only the most urgent problems.
type findings struct {
	Groups int32 `yaml:"groups"`
	AgeMs  int64 `yaml:"age_ms"`
}

// gap lists the parts of the status that are unknown or incomplete for the same reason.
type gap struct {
	Parts  []string `yaml:"parts"`
	Reason string   `yaml:"reason"`
}

// problem is something that needs attention.
type problem struct {
	Kind     string   `yaml:"kind"` // for a group, the kind of its finding
	Group    *groupID `yaml:"group,omitempty"`
	Text     string   `yaml:"text"`
	Command  string   `yaml:"command"`
	IsSevere bool     `yaml:"severe"`
	// DismissCommand is the command that dismisses the report of an accident, such as an offset reset by another tool.
	DismissCommand string `yaml:"dismiss_command,omitempty"`
}

// groupID is a group id in the report. It has its own YAML encoding, because it may contain any characters.
type groupID string

// MarshalYAML always uses quotes. Otherwise some names, such as "<<", would not stay strings.
func (id groupID) MarshalYAML() (any, error) {
	return &yaml.Node{Kind: yaml.ScalarNode, Style: yaml.DoubleQuotedStyle, Value: string(id)}, nil
}

func newReport(s *adminpb.DescribeStatusResponse) *report {
	node := s.GetNode()
	r := &report{
		Healthy:  health.IsHealthy(s),
		Setup:    setup{Kind: node.GetCondition().GetSetup(), Advertised: node.GetAdvertised(), Upstream: node.GetUpstream(), Page: node.GetPage()},
		Quorum:   quorumOf(s),
		Versions: versions{IsDowngrading: s.GetDowngrading(), Kcoord: node.GetVersion(), Records: s.MetadataVersion},
		Groups:   owners{Kcoord: s.Groups, Broker: s.BrokerGroups, NewAtBroker: s.NewGroupsAtBroker},
		TxnIDs:   owners{Kcoord: s.TransactionalIds, Broker: s.BrokerTransactionalIds, NewAtBroker: s.NewTxnsAtBroker},
		Refusals: refusals{Groups: s.RefusedGroups, OldClients: s.RefusedOldClients},
	}
	if c := node.GetCondition(); c != nil {
		r.addCondition(c)
	}
	if s.GroupsWithFindings != nil {
		r.Findings = &findings{Groups: s.GetGroupsWithFindings(), AgeMs: s.GetFindingsAgeMs()}
	}
	for _, p := range s.GetAttention() {
		r.Attention = append(r.Attention, problem{
			Kind: p.GetKind(), Group: (*groupID)(p.Group), Text: table.Plain(p.GetText()), Command: table.Plain(p.GetCommand()), IsSevere: p.GetSevere(),
			DismissCommand: table.Plain(cmp.Or(p.GetFinding().GetDismissCommand(), p.GetSharedAccident().GetDismissCommand())),
		})
	}
	for _, u := range s.GetUnknown() {
		r.Unknown = append(r.Unknown, gap{Parts: u.GetParts(), Reason: table.Plain(u.GetReason())})
	}
	for _, text := range s.GetNotVerified() {
		r.NotVerified = append(r.NotVerified, table.Plain(text))
	}
	return r
}

func (r *report) addCondition(c *adminpb.NodeCondition) {
	r.Setup.NodeID = c.NodeId
	if c.GetBrokersUnknown() == "" {
		r.Brokers = &brokers{Listed: c.GetBrokers(), Missing: c.GetMissingBrokers(), Sidecars: c.GetSidecars(), needNone: len(health.BrokersIn(sidecars.NotNeeded, c))}
	}
	if v := c.GetClusterMetadataVersion(); v != "" {
		r.Versions.Cluster = &v
	}
}

func quorumOf(s *adminpb.DescribeStatusResponse) *quorum {
	described := s.GetQuorum()
	switch {
	case s.GetAlone():
		return &quorum{IsAlone: true}
	case described == nil:
		return nil
	}
	q := &quorum{Voters: len(described.GetVoters()), Observers: len(described.GetObservers())}
	if described.GetLeaderId() >= 0 {
		q.LeaderID = new(described.GetLeaderId())
	}
	return q
}

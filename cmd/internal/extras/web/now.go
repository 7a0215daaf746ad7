package web

import (
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/health"
)

// nowView shows what needs attention, the groups and the quorum.
type nowView struct {
	*view
	Search, Sort        string
	State, Owner, Topic string // filters
	Survey              *adminpb.SurveyGroupsResponse
	Pager               pager
	Topics              paged[*adminpb.TopicTotals]
	Deleted             *adminpb.ListDeletedGroupsResponse
	Open                *adminpb.ListOpenTransactionsResponse
	Refused             *adminpb.ListMemberChecksResponse
	Status              *adminpb.DescribeStatusResponse
	Quorum              *adminpb.DescribeQuorumResponse
}

func (p *Page) loadNow(ctx context.Context, v *view) any {
	v.Title = "Now"
	n := &nowView{view: v, Search: cut(v.typed("q"), 1000), Sort: "finding"}
	if sort := v.Param("sort"); sort == "name" || sort == "lag" || sort == "seconds" {
		n.Sort = sort
	}
	n.State, n.Owner, n.Topic = oneOf(n.States(), v.Param("state")), oneOf(n.Owners(), v.Param("owner")), cut(v.typed("topic"), 1000)
	survey := &adminpb.SurveyGroupsRequest{
		Search: n.Search, State: n.State, Owner: n.Owner, Topic: n.Topic, JoinAccidents: !n.isNarrowed(),
		Sort: n.Sort, Skip: int32((v.pageNumber("page") - 1) * rowsPerPage), Limit: rowsPerPage,
	}
	if n.Sort == "finding" {
		survey.Sort, survey.FindingsFirst = "lag", true
	}
	deleted := &adminpb.ListDeletedGroupsRequest{Limit: 10}
	if n.Search != "" {
		deleted.Pattern = "(?is).*" + regexp.QuoteMeta(n.Search) + ".*"
	}
	fetch(ctx, v, "the groups", &n.Survey, v.api.SurveyGroups, survey)
	fetchMemberChecks(ctx, v, &n.Refused, &adminpb.ListMemberChecksRequest{OnlyWithRefusals: true})
	fetch(ctx, v, "deleted groups", &n.Deleted, v.api.ListDeletedGroups, deleted)
	fetch(ctx, v, "open transactions", &n.Open, v.api.ListOpenTransactions, &adminpb.ListOpenTransactionsRequest{Limit: 1, Broker: true})
	fetch(ctx, v, "what needs attention", &n.Status, p.describeStatus(v), &adminpb.DescribeStatusRequest{})
	v.calls.Wait()
	n.Quorum = n.Status.GetQuorum() // a call of its own could see another moment than the problems above it
	if n.Status != nil {            // the status already includes the node's health
		v.Health = ""
	}

	n.Pager = v.pager("page", int(n.Survey.GetMatches()), rowsPerPage)
	if skip := int32(n.Pager.First - 1); n.Survey != nil && skip != survey.Skip { // the requested page does not exist
		survey.Skip = skip
		fetch(ctx, v, "the groups", &n.Survey, v.api.SurveyGroups, survey)
		v.calls.Wait()
	}
	n.Topics = pageOf(v, "topics", n.Survey.GetTopicTotals(), topicsPerPage)
	return n
}

// describeStatus returns the function that reads the status. If v.canWait is set, that function ignores the view's timeout. A
// status that arrives late is still useful, because it explains why the other parts of the view are missing.
func (p *Page) describeStatus(v *view) func(context.Context, *adminpb.DescribeStatusRequest, ...grpc.CallOption) (*adminpb.DescribeStatusResponse, error) {
	return func(ctx context.Context, _ *adminpb.DescribeStatusRequest, _ ...grpc.CallOption) (*adminpb.DescribeStatusResponse, error) {
		if v.canWait {
			ctx = context.WithoutCancel(ctx)
		}
		return p.Status(ctx)
	}
}

// States returns the values of the filter by state.
func (*nowView) States() []string {
	return []string{"Stable", "Empty", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling", "NotReady"}
}

// Owners returns the values of the filter by owner.
func (*nowView) Owners() []string { return []string{"kcoord", "broker"} }

// oneOf returns the choice that equals value, ignoring case, or "" if there is none.
func oneOf(choices []string, value string) string {
	if i := slices.IndexFunc(choices, func(c string) bool { return strings.EqualFold(c, value) }); i >= 0 {
		return choices[i]
	}
	return ""
}

// IsFiltered reports whether the visitor has chosen a state, an owner or a topic.
func (n *nowView) IsFiltered() bool { return n.State+n.Owner+n.Topic != "" }

// LacksGroups reports whether the list of groups may be missing some of the broker's groups.
func (n *nowView) LacksGroups() bool {
	return n.Survey.GetBrokerPending() || n.Survey.GetBrokerUnknown() != ""
}

// LacksLag reports whether the totals lack the lag of some groups.
func (n *nowView) LacksLag() bool {
	s := n.Survey
	return n.LacksGroups() || s.GetLagPending() || s.GetTotals().GetUnjudgedGroups() > 0 || s.GetEndsUnknown()+s.GetOffsetsUnknown() != ""
}

// RefusedGroups returns the number of groups with refused commits. The view Transactions lists these groups.
func (n *nowView) RefusedGroups() int {
	return len(n.Refused.GetChecks()) + len(n.Refused.GetStaleMembers())
}

// CatchUp says when a group will have caught up.
func (*nowView) CatchUp(g *adminpb.ListedGroup) string {
	return "catches up in " + cli.FormatEstimate(g.GetCatchUpSeconds())
}

// OpenCount returns the number of open transactions.
func (n *nowView) OpenCount() string {
	return atLeast(n.Open.GetTotal()+n.Open.GetBrokerTotal()+int32(len(n.Open.GetInDoubt())), n.Open == nil || n.Open.GetBrokerUnknown() != "")
}

// quorumNode is a row of the quorum's table.
type quorumNode struct {
	*adminpb.QuorumMember
	Role     string
	IsSilent bool
}

// Nodes returns the voters, and then the observers.
func (n *nowView) Nodes() (nodes []quorumNode) {
	leader := n.Quorum.GetLeaderId()
	for i, m := range slices.Concat(n.Quorum.GetVoters(), n.Quorum.GetObservers()) {
		node := quorumNode{m, "voter", health.IsSilent(n.Quorum, m)}
		if i >= len(n.Quorum.GetVoters()) {
			node.Role = "observer"
		} else if m.GetNodeId() == leader {
			node.Role = "leader"
		}
		nodes = append(nodes, node)
	}
	return nodes
}

// DeletedLink returns a link to a deleted group, with a range of time that contains the deletion.
func (n *nowView) DeletedLink(d *adminpb.DeletedGroup) string {
	if r := rangeSince(n.Now.Sub(time.UnixMilli(d.GetAtMs()))); r != rangeSince(0) {
		return groupLink(d.GetGroup()) + "&range=" + r.Name
	}
	return groupLink(d.GetGroup())
}

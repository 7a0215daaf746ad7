package web

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

const (
	// maxFindings limits the sentences about each kind of problem.
	maxFindings = 5
	// longOpen is the age from which a transaction needs attention.
	longOpen = time.Minute
	// longSilent is the time without a response from which a node of the quorum needs attention.
	longSilent = 5 * time.Second
)

// nowView shows what needs attention, the groups and the quorum.
type nowView struct {
	*view
	Search, Sort    string
	Survey          *adminpb.SurveyGroupsResponse
	Pager           pager
	Deleted         *adminpb.ListDeletedGroupsResponse
	Open            *adminpb.ListOpenTransactionsResponse
	Quarantined     *adminpb.ListQuarantinedResponse
	QuarantinedTxns *adminpb.ListQuarantinedTransactionsResponse
	Versions        *adminpb.DescribeVersionsResponse
	Quorum          *adminpb.DescribeQuorumResponse
	IsAlone         bool
}

func loadNow(ctx context.Context, v *view) any {
	v.Title = "Now"
	n := &nowView{view: v, Search: cut(v.Param("q"), 1000), Sort: "lag"}
	if sort := v.Param("sort"); sort == "name" || sort == "seconds" {
		n.Sort = sort
	}
	survey := &adminpb.SurveyGroupsRequest{Search: n.Search, Sort: n.Sort, Skip: int32((v.pageNumber("page") - 1) * rowsPerPage), Limit: rowsPerPage}
	deleted := &adminpb.ListDeletedGroupsRequest{Limit: 10}
	if n.Search != "" {
		deleted.Pattern = "(?is).*" + regexp.QuoteMeta(n.Search) + ".*"
	}
	fetch(ctx, v, "the groups", &n.Survey, v.api.SurveyGroups, survey)
	fetch(ctx, v, "deleted groups", &n.Deleted, v.api.ListDeletedGroups, deleted)
	fetch(ctx, v, "open transactions", &n.Open, v.api.ListOpenTransactions, &adminpb.ListOpenTransactionsRequest{Limit: maxFindings})
	fetch(ctx, v, "unreadable records", &n.Quarantined, v.api.ListQuarantined, &adminpb.ListQuarantinedRequest{})
	fetch(ctx, v, "unreadable records", &n.QuarantinedTxns, v.api.ListQuarantinedTransactions, &adminpb.ListQuarantinedTransactionsRequest{})
	fetch(ctx, v, "the version", &n.Versions, v.api.DescribeVersions, &adminpb.DescribeVersionsRequest{})
	var err error
	n.Quorum, err = v.api.DescribeQuorum(ctx, &adminpb.DescribeQuorumRequest{})
	if n.IsAlone = status.Code(err) == codes.FailedPrecondition; err != nil && !n.IsAlone {
		v.fail("the quorum", err)
	}
	v.calls.Wait()

	n.Pager = v.pager("page", int(n.Survey.GetMatches()), rowsPerPage)
	if skip := int32(n.Pager.First - 1); n.Survey != nil && skip != survey.Skip { // the requested page does not exist
		survey.Skip = skip
		fetch(ctx, v, "the groups", &n.Survey, v.api.SurveyGroups, survey)
		v.calls.Wait()
	}
	return n
}

// LongOpen returns the oldest transactions that need attention.
func (n *nowView) LongOpen() []*adminpb.DescribedTransaction {
	return slices.DeleteFunc(slices.Clone(n.Open.GetTransactions()), func(t *adminpb.DescribedTransaction) bool {
		return n.Now.Sub(time.UnixMilli(cmp.Or(t.GetStartedMs(), t.GetUpdatedMs()))) < longOpen
	})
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
		node := quorumNode{m, "voter", leader >= 0 && (m.GetSilentMs() < 0 || m.GetSilentMs() >= longSilent.Milliseconds())}
		if i >= len(n.Quorum.GetVoters()) {
			node.Role = "observer"
		} else if m.GetNodeId() == leader {
			node.Role, node.IsSilent = "leader", false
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

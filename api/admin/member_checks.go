package admin

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/membercheck"
)

var errSeesNoCommits = status.Error(codes.FailedPrecondition, "kcoord watch sees no requests, so it cannot tell whether commits name a member: "+
	"let the clients connect through kcoord serve, which only forwards with broker.groups=.* and broker.transactional.ids=.*")

type memberChecks struct {
	adminpb.UnimplementedMemberChecksServer
	node        func() *coordinator.Node
	watchesOnly bool
}

// ListMemberChecks lists the groups that commit in transactions without naming a member.
func (m *memberChecks) ListMemberChecks(_ context.Context, req *adminpb.ListMemberChecksRequest) (*adminpb.ListMemberChecksResponse, error) {
	if m.watchesOnly {
		return nil, errSeesNoCommits
	}
	node := m.node()
	if node == nil {
		return nil, status.Error(codes.Unimplemented, "this server cannot scan its groups")
	}
	report, err := node.MemberChecks()
	if err != nil {
		return nil, inspect.Status(err)
	}
	resp := &adminpb.ListMemberChecksResponse{SinceMs: report.Since.UnixMilli()}
	if report.IsTruncated {
		resp.Incomplete = "too many groups commit without a member, so kcoord has evicted the oldest from its list"
	}
	for _, g := range report.Groups {
		if !g.Seen.IsZero() && (g.Denied > 0 || !req.GetOnlyWithRefusals()) {
			resp.Checks = append(resp.Checks, memberCheck(g))
		}
		if r := g.Refusals; r.Cause == membercheck.StaleMember && time.Since(r.Last) < membercheck.MaxStalePause {
			resp.StaleMembers = append(resp.StaleMembers, &adminpb.MemberCheck{
				Group: validText(g.ID), Outcome: "stale member", Refusals: r.Count, LastSeenMs: r.Last.UnixMilli(),
				ClientId: validText(r.By.ID), ClientHost: validText(r.By.Host), TransactionalId: validText(r.By.TransactionalID),
			})
		}
	}
	return resp, nil
}

func memberCheck(g membercheck.Group) *adminpb.MemberCheck {
	outcome := "refused"
	if g.IsAtBroker {
		outcome = OwnerBroker
	} else if g.IsExempt && g.Denied == 0 {
		outcome = "exempt"
	}
	return &adminpb.MemberCheck{
		Group: validText(g.ID), Outcome: outcome, Exempt: g.IsExempt, Refusals: g.Denied, NextStep: validText(g.NextStep()),
		ClientId: validText(g.By.ID), ClientHost: validText(g.By.Host), TransactionalId: validText(g.By.TransactionalID), LastSeenMs: g.Seen.UnixMilli(),
	}
}

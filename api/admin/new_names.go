package admin

import (
	"context"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// DescribeNewNames tells who gets the groups and transactional ids that do not exist yet.
func (m *moves) DescribeNewNames(context.Context, *adminpb.DescribeNewNamesRequest) (*adminpb.DescribeNewNamesResponse, error) {
	n := m.node()
	return &adminpb.DescribeNewNamesResponse{NewGroupsAtBroker: n.NewNamesStayAtBroker(entity.Group), NewTxnsAtBroker: n.NewNamesStayAtBroker(entity.Txn)}, nil
}

// moveNewNames plans or stores the owner of new names, and sends the report.
func (m *moves) moveNewNames(n *coordinator.Node, kind audit.Move, o coordinator.MoveOptions, stream moveStream) error {
	r, err := n.MoveNewNames(stream.Context(), o)
	if err != nil {
		kind.NewNamesUnconfirmed(m.log, auditCaller(stream.Context()))
		return moveStatus(err)
	}
	if r.Status == coordinator.MoveDone {
		kind.NewNames(m.log, auditCaller(stream.Context()))
	}
	return stream.Send(&adminpb.MovesResponse{NewNames: &adminpb.NewNamesReport{
		Status: string(r.Status), Detail: validText(r.Detail), HasBrokerPattern: n.HasBrokerPattern(o.Kind),
	}})
}

package admin

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

type node struct {
	adminpb.UnimplementedNodeServer
	description *adminpb.DescribeNodeResponse
	condition   func(context.Context) *adminpb.NodeCondition // may be nil
}

// DescribeNode describes the process. Only its condition changes while it runs.
func (n *node) DescribeNode(ctx context.Context, req *adminpb.DescribeNodeRequest) (*adminpb.DescribeNodeResponse, error) {
	if !req.GetCondition() || n.condition == nil {
		return n.description, nil
	}
	c := n.condition(ctx)
	c.Problem, c.BrokersUnknown = validText(c.Problem), validText(c.BrokersUnknown)
	c.NotVerified, c.CheckCommand = validTexts(c.NotVerified), validText(c.CheckCommand)
	for _, f := range c.PathFaults {
		f.Text = validText(f.Text)
	}
	resp := &adminpb.DescribeNodeResponse{Condition: c}
	proto.Merge(resp, n.description)
	return resp, nil
}

type statusService struct {
	adminpb.UnimplementedStatusServer
	describe func(context.Context) (*adminpb.DescribeStatusResponse, error) // may be nil
}

// DescribeStatus tells what needs attention.
func (s *statusService) DescribeStatus(ctx context.Context, req *adminpb.DescribeStatusRequest) (*adminpb.DescribeStatusResponse, error) {
	if s.describe == nil {
		return s.UnimplementedStatusServer.DescribeStatus(ctx, req)
	}
	return s.describe(ctx)
}

package admin

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

type node struct {
	adminpb.UnimplementedNodeServer
	description *adminpb.DescribeNodeResponse
	condition   func(context.Context) *adminpb.NodeCondition
	replicas    func(context.Context) (cluster.Replicas, error)
}

// DescribeNode describes this process. It adds the node's current condition and the state of the replicas if the request asks for
// them.
func (n *node) DescribeNode(ctx context.Context, req *adminpb.DescribeNodeRequest) (*adminpb.DescribeNodeResponse, error) {
	resp := &adminpb.DescribeNodeResponse{}
	proto.Merge(resp, n.description)
	if req.GetCondition() {
		resp.Condition = withValidTexts(n.condition(ctx))
	}
	if req.GetReplicas() {
		r, err := n.replicas(ctx)
		if err != nil {
			return nil, status.Error(codes.Unavailable, validText(err.Error()))
		}
		resp.Replicas = replicasMessage(r)
	}
	resp.NowMs = time.Now().UnixMilli()
	return resp, nil
}

func replicasMessage(r cluster.Replicas) *adminpb.Replicas {
	m := &adminpb.Replicas{Partitions: int32(r.Partitions), BrokersOutOfSync: r.OutOfSync, SilentBrokers: r.Silent, SilentReason: validText(r.SilentReason)}
	if r.Risks != nil {
		m.RestartRisks = &adminpb.RestartRisks{
			Unreplicated:  topicMessages(entity.ByTopic(r.Risks.Unreplicated)),
			AtMinIsr:      topicMessages(entity.ByTopic(r.Risks.AtMinISR)),
			UnknownMinIsr: topicMessages(entity.ByTopic(r.Risks.UnknownMinISR)),
		}
	}
	return m
}

func withValidTexts(c *adminpb.NodeCondition) *adminpb.NodeCondition {
	c.Problem, c.BrokersUnknown = validText(c.Problem), validText(c.BrokersUnknown)
	c.PathUnknown = validText(c.PathUnknown)
	c.NotVerified, c.CheckCommand = validTexts(c.NotVerified), validText(c.CheckCommand)
	for _, f := range c.PathFaults {
		f.Text = validText(f.Text)
	}
	return c
}

type statusService struct {
	adminpb.UnimplementedStatusServer
	describe func(context.Context) (*adminpb.DescribeStatusResponse, error)
}

// DescribeStatus reports the problems that need an operator's attention.
func (s *statusService) DescribeStatus(ctx context.Context, _ *adminpb.DescribeStatusRequest) (*adminpb.DescribeStatusResponse, error) {
	return s.describe(ctx)
}

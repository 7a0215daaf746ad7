package admin

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/cluster"
)

func TestUnknownReplicasAreAnError(t *testing.T) {
	n := &node{description: &adminpb.DescribeNodeResponse{}, replicas: func(context.Context) (cluster.Replicas, error) {
		return cluster.Replicas{}, errors.New("no broker")
	}}
	if _, err := n.DescribeNode(t.Context(), &adminpb.DescribeNodeRequest{Replicas: true}); status.Code(err) != codes.Unavailable {
		t.Errorf("got %v", err)
	}
	if _, err := n.DescribeNode(t.Context(), &adminpb.DescribeNodeRequest{}); err != nil {
		t.Errorf("a request without replicas got %v", err)
	}
}

package server

import (
	"context"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/cluster"
)

// readReplicas asks the brokers for kcoord wait.
func (s *server) readReplicas(ctx context.Context) (*adminpb.Replicas, error) {
	sender, disconnect := s.upstream.Sender()
	defer disconnect()
	r, err := cluster.ReadReplicas(ctx, sender)
	if err != nil {
		return nil, err
	}
	return &adminpb.Replicas{Partitions: int32(r.Partitions), BrokersOutOfSync: r.OutOfSync, SilentBrokers: r.Silent, SilentReason: r.SilentReason}, nil
}

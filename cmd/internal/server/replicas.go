package server

import (
	"context"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/cluster"
)

// readReplicas asks a broker for kcoord wait.
func (s *server) readReplicas(ctx context.Context) (*adminpb.Replicas, error) {
	sender, disconnect := s.upstream.Sender()
	defer disconnect()
	ids, err := cluster.BrokersOutOfSync(ctx, cluster.Broker(sender, cluster.AnyBroker))
	return &adminpb.Replicas{BrokersOutOfSync: ids}, err
}

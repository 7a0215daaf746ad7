package server

import (
	"context"

	"github.com/kcoord/kcoord/internal/cluster"
)

// replicasReader returns a function that reads the state of the replicas from the brokers, for the command kcoord wait. Its calls
// share their connections.
func (s *server) replicasReader() func(context.Context) (cluster.Replicas, error) {
	sender, disconnect := s.upstream.Sender()
	s.onClose(func(context.Context) error { disconnect(); return nil })
	return func(ctx context.Context) (cluster.Replicas, error) { return cluster.ReadReplicas(ctx, sender) }
}

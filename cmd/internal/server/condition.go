package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/sidecars"
)

// conditionTimeout is how long kcoord status waits for the list of brokers.
const conditionTimeout = 2 * time.Second

// conditionReader returns a function that describes this node for kcoord status. Its calls share a few connections.
func (s *server) conditionReader() func(context.Context) *adminpb.NodeCondition {
	sender, disconnect := s.upstream.Sender()
	s.onClose(func(context.Context) error { disconnect(); return nil })
	return func(ctx context.Context) *adminpb.NodeCondition {
		c := &adminpb.NodeCondition{Setup: s.setup(), Problem: s.problem()}
		if s.quorum != nil {
			c.NodeId = new(s.quorum.membership.NodeID)
		}
		if err := s.describeBrokers(ctx, sender, c); err != nil {
			c.BrokersUnknown = err.Error()
		}
		return c
	}
}

func (s *server) setup() string {
	switch {
	case s.isEmbedded:
		return "dev"
	case s.config.WatchesOnly:
		return "watch"
	case s.isGateway():
		return "gateway"
	}
	return "sidecar"
}

// describeBrokers asks a broker again, because the regular refresh needs some time to notice a frozen one.
func (s *server) describeBrokers(ctx context.Context, sender cluster.Sender, c *adminpb.NodeCondition) error {
	if err := s.checkBroker(s.upstream); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, conditionTimeout)
	defer cancel()
	placement, err := sidecars.ReadPlacement(ctx, cluster.Broker(sender, cluster.AnyBroker))
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("the broker has not responded within %s", conditionTimeout)
	}
	if err != nil {
		return err
	}
	c.Brokers = placement.Live
	c.MissingBrokers = slices.DeleteFunc(placement.Coordinators(), func(id int32) bool { return slices.Contains(placement.Live, id) })
	if facts := s.layout.Facts(); facts != nil {
		c.BrokersWithoutSidecar, _ = facts.ReplicasWithoutSidecar(s.layout.SeesDataBrokers())
	}
	if !s.isEmbedded {
		c.ClusterMetadataVersion = s.clusterVersion()
	}
	return nil
}

package featureguard

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/features"
)

// Options are the parts that a Service uses while this process coordinates. In a quorum, they are valid for one term.
type Options struct {
	Node    *coordinator.Node
	Brokers cluster.Sender
	// ClusterFeatures returns the latest ApiVersions response of a broker, or nil while no broker responds. If the field is nil,
	// no Monitor runs.
	ClusterFeatures func() *kmsg.ApiVersionsResponse
	Log             zerolog.Logger
}

// Service runs a Guard and a Monitor while this process coordinates. Its zero value runs neither.
type Service struct {
	guard   atomic.Pointer[Guard]
	monitor atomic.Pointer[Monitor]
}

// Start runs the Service for a coordinator until stop is called.
func (s *Service) Start(o Options) (stop func()) {
	own := ownNode{o.Node.Versions, o.Node}
	guard := New(own, clusterBrokers{cluster.New(o.Brokers)}, o.Log)
	s.guard.Store(guard)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { guard.Run(ctx) })
	if o.ClusterFeatures != nil {
		monitor := NewMonitor(own, o.ClusterFeatures, o.Log)
		s.monitor.Store(monitor)
		running.Go(func() { monitor.Run(ctx) })
	}
	return func() {
		s.guard.Store(nil)
		s.monitor.Store(nil)
		cancel()
		running.Wait()
	}
}

// Do carries out one features.Step of a request to change features, such as Begin or Cancel. It fails unless this node is the
// coordinator.
func (s *Service) Do(ctx context.Context, c features.Call) (refusal string, err error) {
	guard := s.guard.Load()
	if guard == nil {
		return "", coordinator.ErrNotCoordinator
	}
	if refusal, err = guard.Do(ctx, c); err != nil {
		guard.log.Warn().Err(err).Msg("a step of a change of features has failed, and will be retried")
	}
	return refusal, err
}

// LatestRefusal returns the obstacles to the latest change of features that this node has checked since it became the
// coordinator. It returns nil if no obstacle named a group or transactional id, or if this node has checked no change.
func (s *Service) LatestRefusal() *features.Refusal {
	if guard := s.guard.Load(); guard != nil {
		return guard.refused.Load()
	}
	return nil
}

// Needs returns the Monitor's result, or nil if this node cannot tell, for example because it is a follower.
func (s *Service) Needs() []features.Need {
	if monitor := s.monitor.Load(); monitor != nil {
		return monitor.Needs()
	}
	return nil
}

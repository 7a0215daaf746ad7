package server

import (
	"context"
	"strconv"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/api/leader"
	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/features"
	"github.com/kcoord/kcoord/internal/guard/featureguard"
	"github.com/kcoord/kcoord/internal/guard/rollback"
	"github.com/kcoord/kcoord/metadataversion"
)

// startGuard starts the guard and the monitor of a coordinator. The guard runs with every features.scope, because other
// nodes may have another one, and a request may be pending from an earlier start.
func (s *server) startGuard(node *coordinator.Node) (stop func()) {
	sender, disconnect := s.upstream.Sender()
	guard := featureguard.New(guardedNode{monitoredNode{node.Versions, node}, s.quorum}, guardedBrokers{cluster.New(sender)}, s.log)
	s.nodes.guard.Store(guard)
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { guard.Run(ctx) })
	if !s.isEmbedded && !s.config.WatchesOnly {
		monitor := featureguard.NewMonitor(monitoredNode{node.Versions, node}, s.clusterFeatures, s.log)
		s.nodes.monitor.Store(monitor)
		running.Go(func() { monitor.Run(ctx) })
	}
	return func() {
		s.nodes.guard.Store(nil)
		s.nodes.monitor.Store(nil)
		cancel()
		running.Wait()
		disconnect()
	}
}

// guardedNode implements featureguard.Versions.
type guardedNode struct {
	monitoredNode
	quorum *quorumNode // nil for a single kcoord
}

func (n guardedNode) CheckTxnVersionChange() error {
	if n.quorum == nil {
		return nil
	}
	return n.quorum.checkTxnVersionChange()
}

// guardedBrokers implements featureguard.Brokers.
type guardedBrokers struct{ *cluster.Client }

func (b guardedBrokers) Versions(ctx context.Context) (*kmsg.ApiVersionsResponse, error) {
	req := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: upstream.SoftwareName, ClientSoftwareVersion: "1"}
	versions, err := req.RequestWith(ctx, cluster.Broker(b, cluster.AnyBroker))
	if err != nil {
		return nil, err
	}
	return versions, kerr.ErrorForCode(versions.ErrorCode)
}

func (b guardedBrokers) Obstacles(ctx context.Context, from, to metadataversion.Target) ([]string, error) {
	return rollback.Obstacles(ctx, b.Client, from, to)
}

// leadersGuard implements features.Guard. On a follower, it asks the leader.
type leadersGuard struct{ *server }

func (s leadersGuard) MeansCluster() bool {
	return s.config.FeaturesScope.MeansCluster(s.finalized().PrefersCluster)
}

func (s leadersGuard) Do(ctx context.Context, c features.Call) (refusal string, err error) {
	if s.quorum != nil {
		if session, isFollower := s.quorum.Role().Leader.(*leader.Session); isFollower {
			return session.GuardFeatures(ctx, c)
		}
	}
	return s.guardFeatures(ctx, c)
}

// guardFeatures does a step on this node.
func (s *server) guardFeatures(ctx context.Context, c features.Call) (refusal string, err error) {
	guard := s.nodes.guard.Load()
	if guard == nil {
		return "", coordinator.ErrNotCoordinator
	}
	if refusal, err = guard.Do(ctx, c); err != nil {
		s.log.Warn().Err(err).Msg("a step of a change of features has failed, and will be retried")
	}
	return refusal, err
}

// finalized has the epoch 0 until a new node of a quorum has received the finalized version.
func (s *server) finalized() upgrade.Finalized {
	if s.quorum != nil {
		return s.quorum.Finalized()
	}
	return s.nodes.Finalized()
}

// noteFeaturesScope warns if kafka-features does not reach the cluster. It also copies the data's default to a file,
// because kcoord check cannot open the log of a running kcoord.
func (s *server) noteFeaturesScope(f upgrade.Finalized) {
	if s.isEmbedded || f.Epoch == 0 || s.isScopeNoted.Swap(true) {
		return
	}
	if err := datafolder.RememberPrefersCluster(s.config.Data, f.PrefersCluster); err != nil {
		s.log.Warn().Err(err).Msg("kcoord check may report a wrong features.scope")
	}
	if warning := s.config.FeaturesScope.Warning(f.PrefersCluster); warning != "" {
		s.log.Warn().Msg(warning)
	}
}

// clusterVersion returns the cluster's metadata.version, or "" if it is not known.
func (s *server) clusterVersion() string {
	versions := s.upstream.Versions()
	if versions == nil {
		return ""
	}
	level := features.Level(versions, metadataversion.FeatureName)
	if v, isKnown := metadataversion.FromLevel(level); isKnown {
		return v.String()
	}
	if level > 0 {
		return "level " + strconv.Itoa(int(level))
	}
	return ""
}

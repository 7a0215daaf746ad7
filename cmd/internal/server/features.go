package server

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/datafolder"
	"github.com/kcoord/kcoord/cmd/internal/downgrades/featureguard"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/model/features"
	"github.com/kcoord/kcoord/metadataversion"
)

// startGuard starts the two parts of package featureguard for a coordinator. The guard checks changes of the cluster's features.
// The monitor reports downgrades that bypass the guard.
func (s *server) startGuard(node *coordinator.Node) (stop func()) {
	sender, disconnect := s.upstream.Sender()
	o := featureguard.Options{Node: node, Brokers: sender, Log: s.log}
	if !s.isEmbedded && !s.config.WatchesOnly {
		o.ClusterFeatures = s.clusterFeatures
	}
	stopService := s.features.Start(o)
	return func() {
		stopService()
		disconnect()
	}
}

// clusterFeatures returns the broker's latest ApiVersions response, or nil while the broker does not respond.
func (s *server) clusterFeatures() *kmsg.ApiVersionsResponse {
	if s.upstream.Down() != nil {
		return nil
	}
	return s.upstream.Versions()
}

// finalized returns the finalized metadata.version. A new node of a quorum returns epoch 0 until it has received that version.
func (s *server) finalized() upgrade.Finalized {
	if s.quorum != nil {
		return s.quorum.Finalized()
	}
	return s.nodes.Finalized()
}

// noteFeaturesScope warns if kafka-features changes only kcoord's features, and not the cluster's. It also copies the default of
// features.scope from the log to a file, because kcoord check cannot open the log of a running kcoord.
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

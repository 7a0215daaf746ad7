package server

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/cmd/internal/downgrades/featureguard"
	"github.com/kcoord/kcoord/coordinator"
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

package kafka

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/metadataversion"
)

// Versions stores the finalized metadata version and feature levels. These determine how the coordinator writes its records.
type Versions interface {
	Finalized() upgrade.Finalized
	Change(ctx context.Context, c upgrade.Change) (*upgrade.Result, error)
}

// meansCluster reports whether ApiVersions and UpdateFeatures concern the features of the Kafka cluster. With the embedded broker
// of kcoord dev, they concern kcoord's own features.
func (s *Server) meansCluster() bool { return s.o.Features != nil }

// addClusterFeatures adds the broker's features to the response. Clients choose their transaction protocol by
// transaction.version, so the response has level 2 only if kcoord serves that level. Level 1 is never lowered, because levels 0
// and 1 have the same protocol. Clients keep the response with the highest features epoch. So the announced epoch is the sum of
// kcoord's epoch and the broker's, and grows when either of them changes its features.
func (a *announcement) addClusterFeatures(ownTransactionVersion int16) {
	broker := a.brokerResponse
	if broker == nil || broker.FinalizedFeaturesEpoch < 0 {
		return
	}
	a.resp.FinalizedFeaturesEpoch = broker.FinalizedFeaturesEpoch + a.finalizedEpoch
	a.resp.SupportedFeatures, a.resp.FinalizedFeatures = broker.SupportedFeatures, slices.Clone(broker.FinalizedFeatures)
	for i := range a.resp.FinalizedFeatures {
		if f := &a.resp.FinalizedFeatures[i]; f.Name == metadataversion.TransactionVersion.String() {
			f.MaxVersionLevel = min(f.MaxVersionLevel, max(ownTransactionVersion, 1))
			f.MinVersionLevel = min(f.MinVersionLevel, f.MaxVersionLevel)
		}
	}
}

// addOwnFeatures adds the features of kcoord's records to the response. f may be nil.
func (a *announcement) addOwnFeatures(f *upgrade.Finalized, transactionVersion int16) {
	resp := &a.resp
	resp.FinalizedFeaturesEpoch = a.finalizedEpoch
	if f == nil {
		a.addFeature(metadataversion.TransactionVersion.String(), 0, transactionVersion, transactionVersion)
		return
	}
	// Normally announce LowestOfKRaft4 as the minimum, because the tools of Kafka 4 have no names for lower versions. The minimum
	// is lower only if a lower version is currently finalized.
	lowest := min(metadataversion.LowestOfKRaft4, max(f.Version, metadataversion.LowestLevel))
	a.addFeature(metadataversion.FeatureName, lowest.Level(), metadataversion.Latest.Level(), f.Version.Level())
	for _, feature := range metadataversion.Features() {
		level := f.Levels[feature]
		if feature == metadataversion.TransactionVersion {
			level = transactionVersion
		}
		a.addFeature(feature.String(), 0, feature.Highest(), level)
	}
	slices.SortFunc(resp.SupportedFeatures, func(x, y kmsg.ApiVersionsResponseSupportedFeature) int { return strings.Compare(x.Name, y.Name) })
	slices.SortFunc(resp.FinalizedFeatures, func(x, y kmsg.ApiVersionsResponseFinalizedFeature) int { return cmp.Compare(x.Name, y.Name) })
}

// addFeature adds a supported feature and its finalized level. As in Kafka, the response leaves out the finalized level if it is
// 0, or if it is a metadata.version that has no feature level.
func (a *announcement) addFeature(name string, lowest, highest, level int16) {
	s := kmsg.NewApiVersionsResponseSupportedFeature()
	s.Name, s.MinVersion, s.MaxVersion = name, lowest, highest
	a.resp.SupportedFeatures = append(a.resp.SupportedFeatures, s)
	if level <= 0 {
		return
	}
	f := kmsg.NewApiVersionsResponseFinalizedFeature()
	f.Name, f.MinVersionLevel, f.MaxVersionLevel = name, level, level
	a.resp.FinalizedFeatures = append(a.resp.FinalizedFeatures, f)
}

// transactionVersion returns the finalized transaction.version, limited by the settings.
func (s *Server) transactionVersion(f *upgrade.Finalized) int16 {
	if f == nil {
		return s.o.TransactionVersion
	}
	return min(f.Levels[metadataversion.TransactionVersion], s.o.TransactionVersion)
}

// finalized returns the finalized version, or nil if Options.Versions is nil.
func (s *Server) finalized() *upgrade.Finalized {
	if s.o.Versions == nil {
		return nil
	}
	f := s.o.Versions.Finalized()
	return &f
}

package kafka

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/metadataversion"
)

// Versions stores the finalized metadata version and feature levels. These determine how the coordinator writes its records.
type Versions interface {
	Finalized() upgrade.Finalized
	Change(ctx context.Context, c upgrade.Change) (*upgrade.Result, error)
}

// meansCluster reports whether ApiVersions and UpdateFeatures concern the features of the Kafka cluster. If it returns false,
// they concern kcoord's own features.
func (s *Server) meansCluster() bool { return s.o.Features != nil && s.o.Features.MeansCluster() }

// addClusterFeatures adds the broker's features to the response. Clients choose their transaction protocol by
// transaction.version, so the response has level 2 only if kcoord serves that level. Level 1 is never lowered, because levels 0
// and 1 have the same protocol. The announced features epoch is the sum of kcoord's epoch and the broker's, as in addFeatures.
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

// isOwnFeature reports whether kcoord, rather than the broker, decides a feature's level. It applies only when clients see
// kcoord's own features.
//
// kcoord decides all features, with two exceptions. The broker decides the features of share groups and streams groups, unless
// the broker is embedded. The broker also decides each KRaft feature that it announces. An embedded broker announces no KRaft
// features.
func (a *announcement) isOwnFeature(f metadataversion.Feature) bool {
	switch f {
	case metadataversion.ShareVersion, metadataversion.StreamsVersion:
		return a.isEmbedded
	case metadataversion.KRaftVersion, metadataversion.EligibleLeaderReplicasVersion:
		return !a.brokerFeatures[f.String()]
	}
	return true
}

// addFeatures adds the features of kcoord and of the broker to the response. Clients keep the response with the highest features
// epoch. So the announced epoch is the sum of kcoord's epoch and the broker's, and grows when either of them changes its
// features.
func (a *announcement) addFeatures(f *upgrade.Finalized, transactionVersion int16, embedded bool) {
	resp := &a.resp
	a.brokerFeatures, a.isEmbedded = map[string]bool{}, embedded
	if a.brokerResponse != nil {
		resp.FinalizedFeaturesEpoch = max(a.brokerResponse.FinalizedFeaturesEpoch, 0)
		for _, s := range a.brokerResponse.SupportedFeatures {
			if isBrokerFeature(s.Name, embedded) {
				a.brokerFeatures[s.Name] = true
				resp.SupportedFeatures = append(resp.SupportedFeatures, s)
			}
		}
		for _, s := range a.brokerResponse.FinalizedFeatures {
			if isBrokerFeature(s.Name, embedded) {
				resp.FinalizedFeatures = append(resp.FinalizedFeatures, s)
			}
		}
	}
	if f == nil {
		a.addFeature(metadataversion.TransactionVersion.String(), 0, transactionVersion, transactionVersion)
		return
	}
	resp.FinalizedFeaturesEpoch = max(resp.FinalizedFeaturesEpoch, 0) + f.Epoch
	// Normally announce LowestOfKRaft4 as the minimum, because the tools of Kafka 4 have no names for lower versions. The minimum
	// is lower only if a lower version is currently finalized.
	lowest := min(metadataversion.LowestOfKRaft4, max(f.Version, metadataversion.LowestLevel))
	a.addFeature(metadataversion.FeatureName, lowest.Level(), metadataversion.Latest.Level(), f.Version.Level())
	for _, feature := range metadataversion.Features() {
		level := f.Levels[feature]
		if feature == metadataversion.TransactionVersion {
			level = transactionVersion
		}
		if a.isOwnFeature(feature) {
			a.addFeature(feature.String(), 0, feature.Highest(), level)
		}
	}
	slices.SortFunc(resp.SupportedFeatures, func(x, y kmsg.ApiVersionsResponseSupportedFeature) int { return strings.Compare(x.Name, y.Name) })
	slices.SortFunc(resp.FinalizedFeatures, func(x, y kmsg.ApiVersionsResponseFinalizedFeature) int { return cmp.Compare(x.Name, y.Name) })
}

// isBrokerFeature reports whether a feature of the broker is announced unchanged.
func isBrokerFeature(name string, embedded bool) bool {
	f, known := metadataversion.FeatureByName(name)
	return !known && name != metadataversion.FeatureName ||
		known && !embedded && (f == metadataversion.KRaftVersion || f == metadataversion.EligibleLeaderReplicasVersion || isOfBrokerGroups(name))
}

// isOfBrokerGroups reports whether a feature switches on a type of group that only the broker coordinates.
func isOfBrokerGroups(name string) bool {
	return name == metadataversion.ShareVersion.String() || name == metadataversion.StreamsVersion.String()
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

// announcedTransactionVersion returns the transaction.version that clients see. It is at most 1 if the broker's own
// transaction.version is 0, or if the broker is older than Kafka 4.
//
// Clients also use the announced level for the transactional ids that the broker owns. At a broker with level 0, a transaction of
// version 2 would block its transactional id. A broker with level 1 needs no such limit, because it serves version 2 too.
// Producers that already use version 2 can continue to use it for the ids that kcoord owns.
func (s *Server) announcedTransactionVersion(f *upgrade.Finalized, broker *kmsg.ApiVersionsResponse) int16 {
	own := s.transactionVersion(f)
	if broker == nil || s.o.Embedded {
		return own
	}
	hasLevel := slices.ContainsFunc(broker.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.Name == metadataversion.TransactionVersion.String() && f.MaxVersionLevel > 0
	})
	produce := cluster.MaxVersion(broker, kmsg.Produce)
	isBeforeKafka4 := 0 <= produce && produce <= proxy.MaxProduceOfTV1
	if isBeforeKafka4 || len(broker.FinalizedFeatures) > 0 && !hasLevel {
		return min(own, 1)
	}
	return own
}

// finalized returns the finalized version, or nil if Options.Versions is nil.
func (s *Server) finalized() *upgrade.Finalized {
	if s.o.Versions == nil {
		return nil
	}
	f := s.o.Versions.Finalized()
	return &f
}

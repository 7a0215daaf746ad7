package config

// FeaturesScope is the setting features.scope. The argument of its methods is upgrade.Finalized.PrefersCluster.
type FeaturesScope string

const (
	scopeAuto    FeaturesScope = "auto"
	scopeCluster FeaturesScope = "cluster"
	scopeKcoord  FeaturesScope = "kcoord"
)

// MeansCluster reports whether kafka-features reaches the cluster.
func (s FeaturesScope) MeansCluster(prefersCluster bool) bool {
	return s == scopeCluster || s != scopeKcoord && prefersCluster
}

// Warning returns "" if kafka-features reaches the cluster.
func (s FeaturesScope) Warning(prefersCluster bool) string {
	if s.MeansCluster(prefersCluster) {
		return ""
	}
	cause := "an older release of kcoord has written this data"
	if s == scopeKcoord {
		cause = "features.scope is kcoord"
	}
	return "kafka-features through kcoord shows and changes only kcoord's records, and not the cluster, because " + cause +
		": set features.scope=cluster on all nodes before you upgrade or roll back the brokers"
}

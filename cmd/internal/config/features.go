package config

// FeaturesScope is the setting features.scope. It decides whether the tool kafka-features acts on the Kafka cluster's features or
// only on kcoord's. For the value "auto", the methods follow their parameter prefersCluster. Callers must pass
// upgrade.Finalized.PrefersCluster there.
type FeaturesScope string

const (
	scopeAuto    FeaturesScope = "auto"
	scopeCluster FeaturesScope = "cluster"
	scopeKcoord  FeaturesScope = "kcoord"
)

// MeansCluster reports whether the tool kafka-features, when it connects through kcoord, shows and changes the features of the
// Kafka cluster.
func (s FeaturesScope) MeansCluster(prefersCluster bool) bool {
	return s == scopeCluster || s != scopeKcoord && prefersCluster
}

// Warning returns a warning if kafka-features shows and changes only kcoord's own features, and not the cluster's. Otherwise it
// returns "".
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

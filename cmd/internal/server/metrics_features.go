package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/internal/model/features"
)

// featureMetrics collects the metric about the cluster's features.
type featureMetrics func() []features.Need

var descFeatureTooLow = desc("kcoord_cluster_feature_too_low",
	"Number of kcoord's groups or transactional ids that need a feature that the cluster has turned off. It is 0 if the cluster is older than 4.0 and never had the feature. Absent on followers, and while kcoord cannot tell.", "feature")

// Describe implements prometheus.Collector.
func (featureMetrics) Describe(ch chan<- *prometheus.Desc) { ch <- descFeatureTooLow }

// Collect implements prometheus.Collector.
func (m featureMetrics) Collect(ch chan<- prometheus.Metric) {
	for _, need := range m() {
		ch <- prometheus.MustNewConstMetric(descFeatureTooLow, prometheus.GaugeValue, float64(need.Affected), need.Feature)
	}
}

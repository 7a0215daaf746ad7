package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/coordinator"
)

// historyMetrics collects the metrics about the stored history of groups and transactional ids.
type historyMetrics func() coordinator.HistoryStats

var (
	descHistoryBytes   = desc("kcoord_history_bytes", "Estimated disk space of the history, which history.max.bytes limits. After a start it is too low for a minute or two.")
	descHistorySamples = desc("kcoord_history_samples_total", "Samples of offsets that were added to the history.")
	descHistoryDropped = desc("kcoord_history_dropped_events_total", "Events that were deleted early, because the history of their group or transactional id was too large. Samples do not count.")
)

// Describe implements prometheus.Collector.
func (historyMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descHistoryBytes, descHistorySamples, descHistoryDropped} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m historyMetrics) Collect(ch chan<- prometheus.Metric) {
	stats := m()
	ch <- prometheus.MustNewConstMetric(descHistoryBytes, prometheus.GaugeValue, float64(stats.Bytes))
	ch <- prometheus.MustNewConstMetric(descHistorySamples, prometheus.CounterValue, float64(stats.Samples))
	ch <- prometheus.MustNewConstMetric(descHistoryDropped, prometheus.CounterValue, float64(stats.DroppedEvents))
}

package server

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/coordinator"
)

// watchMetrics collects the metrics about the broker's groups. A follower has none.
type watchMetrics func() *coordinator.Node

var (
	descWatchGroups     = desc("kcoord_watch_groups", "Groups of the broker that kcoord watches. Absent until the first read has ended.")
	descWatchComplete   = desc("kcoord_watch_complete", "1 if kcoord knows the current offsets of all groups of the broker. 0 during the first read, or after a failure.")
	descWatchAge        = desc("kcoord_watch_age_seconds", "Time since kcoord's view of the broker's groups was last up to date. Absent until the first read has ended.")
	descWatchSampled    = desc("kcoord_watch_sampled", "1 if kcoord polls the broker's groups, because it cannot read __consumer_offsets.")
	descWatchUnreadable = desc("kcoord_watch_unreadable_records_total", "Records of __consumer_offsets that kcoord has skipped, because it cannot decode them.")
)

// Describe implements prometheus.Collector.
func (watchMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descWatchGroups, descWatchComplete, descWatchAge, descWatchSampled, descWatchUnreadable} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m watchMetrics) Collect(ch chan<- prometheus.Metric) {
	node := m()
	if node == nil || node.Watcher() == nil || node.CheckOwners() != nil {
		return
	}
	s := node.Watcher().Status()
	if !s.CurrentAt.IsZero() {
		ch <- prometheus.MustNewConstMetric(descWatchGroups, prometheus.GaugeValue, float64(node.Watcher().Groups()))
		ch <- prometheus.MustNewConstMetric(descWatchAge, prometheus.GaugeValue, time.Since(s.CurrentAt).Seconds())
	}
	ch <- prometheus.MustNewConstMetric(descWatchComplete, prometheus.GaugeValue, oneIf(s.Problem == nil))
	ch <- prometheus.MustNewConstMetric(descWatchSampled, prometheus.GaugeValue, oneIf(s.Sampled != nil))
	ch <- prometheus.MustNewConstMetric(descWatchUnreadable, prometheus.CounterValue, float64(s.Unreadable))
}

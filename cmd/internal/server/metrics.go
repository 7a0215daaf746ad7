package server

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// coordinatorMetrics collects the metrics of the coordinator and its log. If Kafka has the same metric, kcoord uses the
// name that Prometheus's JMX exporter gives it with the usual rules for Kafka. docs/reference/metrics.md lists all metrics.
type coordinatorMetrics struct {
	stats func() coordinator.Stats
	log   func() pebblelog.Stats
}

func desc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, labels, nil)
}

var (
	descGroups    = desc("kafka_coordinator_group_groups", "Number of groups, by protocol and state.", "protocol", "state")
	descShards    = desc("kafka_coordinator_group_num_partitions", "Number of open shards.")
	descLoad      = desc("kafka_coordinator_group_partition_load_time_seconds", "Time to open a shard.")
	descLoadMax   = desc("kafka_coordinator_group_partition_load_time_max_seconds", "Longest time to open a shard.")
	descCommits   = desc("kafka_coordinator_group_offset_commits_total", "Committed offsets.")
	descExpired   = desc("kafka_coordinator_group_offset_expirations_total", "Offsets removed after their retention time.")
	descDeleted   = desc("kafka_coordinator_group_offset_deletions_total", "Offsets deleted by request, or together with their group or topic.")
	descRebalance = desc("kafka_coordinator_group_completed_rebalances_total", "Completed rebalances of classic groups.")
	descEpochs    = desc("kafka_coordinator_group_consumer_group_rebalances_total", "Rebalances of groups with group.protocol=consumer. Each new group epoch counts as one.")
	descFlush     = desc("kafka_coordinator_group_batch_flush_time_seconds", "Time to write and sync one commit of the log, which contains the records of all shards.")
	descAppend    = desc("kafka_coordinator_group_append_time_seconds", "Time from appending a record until it is durable.")
	descBatch     = desc("kafka_coordinator_group_batch_size_bytes", "Size of one commit of the log.")
	descLogSize   = desc("kafka_log_size_bytes", "Size of the files in the data folder.")

	descAssign     = desc("kcoord_group_assignment_time_seconds", "Time to compute a large assignment for group.protocol=consumer. Small ones are part of a heartbeat's response time.")
	descRevocation = desc("kcoord_group_revocation_wait_seconds", "Longest time that a group with group.protocol=consumer has been waiting for a member to revoke partitions, or 0.")
	descEvicted    = desc("kcoord_group_evicted_members_total", "Members removed because they sent no heartbeat, or did not join, sync or revoke partitions in time.")
	descGroupsGone = desc("kcoord_group_removed_groups_total", "Removed groups, by reason.", "reason")
	descQuarantine = desc("kcoord_quarantined_groups", "Groups that are unavailable because one of their records cannot be read.")
	descIdle       = desc("kcoord_idle_memory_bytes", "Memory of groups and transactional ids that are loaded but not in use, in bytes.")
	descIdleLimit  = desc("kcoord_idle_memory_max_bytes", "Limit of kcoord_idle_memory_bytes: the setting idle.memory.max.bytes, or its default.")
	descMisses     = desc("kcoord_idle_memory_misses_total", "Groups and transactional ids that were looked up on disk, including new ones and background work.")
	descEvictions  = desc("kcoord_idle_memory_evictions_total", "Groups and transactional ids that were evicted from memory after clients had used them. If this grows with the requests, raise idle.memory.max.bytes.")
	descResident   = desc("kcoord_group_resident_entries", "Groups and offsets in memory. Deprecated: use kcoord_idle_memory_bytes.")
	descWaiting    = desc("kcoord_group_waiting_requests", "Requests that wait for the disk, or for other members and timers.", "for")
	descTail       = desc("kcoord_log_tail_bytes", "Size of the log that is not folded into the key table yet.")
	descWork       = desc("kcoord_log_background_runs_total", "Background runs: folding the log into the key table, and cleaning the log.", "work")
	descWorkBytes  = desc("kcoord_log_background_bytes_total", "Bytes of background runs. A fold counts the bytes that it has processed, and a cleaning counts those that it has kept.", "work")
	descWorkTime   = desc("kcoord_log_background_seconds_total", "Time spent in background runs.", "work")
)

// Describe implements prometheus.Collector.
func (m *coordinatorMetrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		descGroups, descShards, descLoad, descLoadMax, descCommits, descExpired, descDeleted, descRebalance, descFlush, descAppend, descBatch,
		descLogSize, descEvicted, descGroupsGone, descQuarantine, descIdle, descResident, descWaiting, descTail, descWork, descWorkBytes, descWorkTime,
		descEpochs, descAssign, descRevocation, descIdleLimit, descMisses, descEvictions,
	} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (m *coordinatorMetrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	count := func(d *prometheus.Desc, v int64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
	}
	s := m.stats()
	for k, n := range s.Groups {
		gauge(descGroups, float64(n), k.Protocol, k.State)
	}
	gauge(descShards, float64(s.Open))
	ch <- prometheus.MustNewConstSummary(descLoad, uint64(s.Loads.Count), s.Loads.Sum.Seconds(), nil)
	gauge(descLoadMax, s.Loads.Max.Seconds())
	count(descCommits, s.Counters.OffsetCommits)
	count(descExpired, s.Counters.OffsetsExpired)
	count(descDeleted, s.Counters.OffsetsDeleted)
	count(descRebalance, s.Counters.Rebalances)
	count(descEpochs, s.Counters.ConsumerRebalances)
	ch <- prometheus.MustNewConstSummary(descAssign, uint64(s.Assignments.Count), s.Assignments.Sum.Seconds(), nil)
	gauge(descRevocation, s.RevocationWait.Seconds())
	count(descEvicted, s.Counters.Evicted)
	count(descGroupsGone, s.Counters.GroupsExpired, "expired")
	count(descGroupsGone, s.Counters.GroupsDeleted, "deleted")
	gauge(descQuarantine, float64(s.Counters.Quarantined))
	gauge(descIdle, float64(s.Idle))
	gauge(descIdleLimit, float64(s.IdleLimit))
	count(descMisses, s.Misses)
	count(descEvictions, s.Evictions)
	gauge(descResident, float64(s.Resident))
	gauge(descWaiting, float64(s.Gated), "disk")
	gauge(descWaiting, float64(s.Parked), "members")

	l := m.log()
	ch <- histogram(descFlush, l.Flush)
	ch <- histogram(descAppend, l.Append)
	ch <- histogram(descBatch, l.Batch)
	gauge(descTail, float64(l.Tail))
	gauge(descLogSize, float64(l.Disk))
	for name, w := range map[string]pebblelog.Work{"fold": l.Folds, "clean": l.Cleans} {
		count(descWork, w.Count, name)
		count(descWorkBytes, w.Bytes, name)
		ch <- prometheus.MustNewConstMetric(descWorkTime, prometheus.CounterValue, w.Time.Seconds(), name)
	}
}

// histogram converts a histogram to Prometheus's format, in which each bucket includes the smaller ones.
func histogram(d *prometheus.Desc, h pebblelog.Histogram) prometheus.Metric {
	cumulative, n := map[float64]uint64{}, uint64(0)
	for i, c := range h.Counts {
		n += c
		if i < len(h.Bounds) {
			cumulative[h.Bounds[i]] = n
		}
	}
	return prometheus.MustNewConstHistogram(d, n, h.Sum, cumulative)
}

// registry handles the panics of collectors before Prometheus's library sees them. That library would recover from all panics,
// even from those of the coordinator, which must end the process.
type registry struct{ *prometheus.Registry }

func (r registry) MustRegister(all ...prometheus.Collector) {
	for _, c := range all {
		r.Registry.MustRegister(guardedCollector{c})
	}
}

type guardedCollector struct{ prometheus.Collector }

func (g guardedCollector) Collect(ch chan<- prometheus.Metric) {
	_ = panics.Catch(func() { g.Collector.Collect(ch) }) // continue the scrape after a panic, so that it still shows the metric that counts panics
}

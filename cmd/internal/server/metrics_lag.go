package server

import (
	"context"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// groupLags contains the committed offsets of groups with their lags.
type groupLags = map[string][]*adminpb.PartitionOffset

// lagMetrics collects the lag of all groups, also of those without members. The metrics have the names and labels of
// kafka_exporter, so that its dashboards and alerts work.
type lagMetrics struct {
	lags       func(context.Context) (groupLags, error)
	partitions bool // also collect the lag of each partition
}

// lagTimeout limits how long the lags may take. Prometheus waits ten seconds for all metrics.
const lagTimeout = 5 * time.Second

var (
	descLagSum = desc("kafka_consumergroup_lag_sum", "Records in a topic that a group has not committed yet.", "consumergroup", "topic")
	descLag    = desc("kafka_consumergroup_lag", "Records in a partition that a group has not committed yet. Only with `metrics.group.lag=partitions`.", "consumergroup", "topic", "partition")
)

// Describe implements prometheus.Collector.
func (m *lagMetrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- descLagSum
	ch <- descLag
}

// Collect implements prometheus.Collector. It leaves out partitions whose end is unknown, for example because the
// broker does not respond.
func (m *lagMetrics) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), lagTimeout)
	defer cancel()
	lags, err := m.lags(ctx)
	if err != nil {
		return
	}
	for group, offsets := range lags {
		if !utf8.ValidString(group) { // Prometheus refuses labels with invalid UTF-8
			continue
		}
		sums := map[string]int64{}
		for _, o := range offsets {
			if o.Lag == nil {
				continue
			}
			lag := max(o.GetLag(), 0) // the lag is negative if the topic was deleted and created again
			sums[o.GetTopic()] += lag
			if m.partitions {
				ch <- prometheus.MustNewConstMetric(descLag, prometheus.GaugeValue, float64(lag), group, o.GetTopic(), strconv.Itoa(int(o.GetPartition())))
			}
		}
		for topic, sum := range sums {
			ch <- prometheus.MustNewConstMetric(descLagSum, prometheus.GaugeValue, float64(sum), group, topic)
		}
	}
}

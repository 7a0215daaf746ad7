package server

import (
	"fmt"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/internal/cluster/sidecars"
)

// layoutMetrics collects the metrics about brokers without a sidecar.
type layoutMetrics struct{ layout *sidecars.Layout }

var (
	descReplicasWithoutSidecar = desc("kcoord_replicas_without_sidecar",
		"Brokers that have a replica of __consumer_offsets or __transaction_state, but no sidecar. Only on a sidecar. Missing if it cannot describe these topics or the brokers' settings.")
	descMissingSidecar = desc("kcoord_missing_sidecar",
		"1 for each broker that needs a sidecar and lacks it. The reason is absent, gone, unmoved, unadvertised or bypassed. Only on a sidecar.",
		"broker", "reason", "has_internal_replica")
	descDataBrokers = desc("kcoord_data_brokers", "Live brokers that have no sidecar. Only on a sidecar.")
)

// Describe implements prometheus.Collector.
func (layoutMetrics) Describe(ch chan<- *prometheus.Desc) {
	ch <- descReplicasWithoutSidecar
	ch <- descMissingSidecar
	ch <- descDataBrokers
}

// Collect implements prometheus.Collector.
func (m layoutMetrics) Collect(ch chan<- prometheus.Metric) {
	f := m.layout.Facts()
	if f == nil {
		return
	}
	ch <- prometheus.MustNewConstMetric(descDataBrokers, prometheus.GaugeValue, float64(len(slices.DeleteFunc(slices.Clone(f.Live), f.HasSidecar))))
	states := f.States()
	if without, isComplete := f.ReplicasWithoutSidecar(states); isComplete || without != nil {
		ch <- prometheus.MustNewConstMetric(descReplicasWithoutSidecar, prometheus.GaugeValue, float64(len(without)))
	}
	coordinators := f.Coordinators()
	for broker, state := range states {
		if state.IsMissing() {
			ch <- prometheus.MustNewConstMetric(descMissingSidecar, prometheus.GaugeValue, 1,
				fmt.Sprint(broker), string(state), fmt.Sprint(slices.Contains(coordinators, broker)))
		}
	}
}

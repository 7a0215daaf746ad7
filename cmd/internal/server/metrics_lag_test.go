package server

import (
	"context"
	"errors"
	"maps"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// TestLagMetricsAreCollected checks which lags are exported, and that one unusual group does not affect the others.
func TestLagMetricsAreCollected(t *testing.T) {
	offsets := []*adminpb.PartitionOffset{
		{Topic: "orders", Partition: 0, Lag: proto.Int64(5)},
		{Topic: "orders", Partition: 1, Lag: proto.Int64(-3)},
		{Topic: "orders", Partition: 2}, // its end is unknown
		{Topic: "deleted"},
	}
	lags, err := groupLags{"payments": offsets, "\xff": offsets, "new": nil}, error(nil)
	m := &lagMetrics{partitions: true, lags: func(context.Context) (groupLags, error) { return lags, err }}
	if got, want := gather(t, m), (map[string]float64{
		"kafka_consumergroup_lag_sum payments orders": 5, "kafka_consumergroup_lag payments 0 orders": 5, "kafka_consumergroup_lag payments 1 orders": 0,
	}); !maps.Equal(got, want) {
		t.Errorf("%v, not %v", got, want)
	}
	m.partitions = false
	if got, want := gather(t, m), (map[string]float64{"kafka_consumergroup_lag_sum payments orders": 5}); !maps.Equal(got, want) {
		t.Errorf("%v, not %v", got, want)
	}
	err = errors.New("a shard is loading")
	if got := gather(t, m); len(got) != 0 {
		t.Errorf("%v after an error", got)
	}
}

// gather returns the values of all metrics by their names and labels.
func gather(t *testing.T, c prometheus.Collector) map[string]float64 {
	t.Helper()
	r := prometheus.NewPedanticRegistry()
	r.MustRegister(c)
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]float64{}
	for _, f := range families {
		for _, m := range f.GetMetric() {
			name := f.GetName()
			for _, l := range m.GetLabel() {
				name += " " + l.GetValue()
			}
			got[name] = m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
	}
	return got
}

package server

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/kafka"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/cmd/internal/server/processlog"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

var update = flag.Bool("update", false, "update docs/reference/metrics.md")

// descPattern finds the fields of a prometheus.Desc in its text, because there is no other access to them.
var descPattern = regexp.MustCompile(`fqName: "([^"]*)", help: "([^"]*)", unit: "[^"]*", constLabels: \{\}, variableLabels: \{([^}]*)\}`)

// describeMetrics returns all metrics of kcoord as `name|labels|help`.
func describeMetrics(t *testing.T) []string {
	t.Helper()
	all := &recordingRegistry{}
	k := kafka.New(kafka.Options{Metrics: all, Upstream: &upstream.Broker{}})
	t.Cleanup(func() { _ = k.Shutdown(t.Context()) })
	broker, err := admin.NewBroker()
	if err != nil {
		t.Fatal(err)
	}
	defer broker.Close()
	admin.New(admin.Options{Broker: broker, Metrics: all, CurrentNode: new(nodes).latest.Load}).Drain(t.Context())
	all.MustRegister(&coordinatorMetrics{
		func() coordinator.Stats { return coordinator.Stats{} }, func() pebblelog.Stats { return pebblelog.Stats{} },
	}, &txnMetrics{}, &ownerMetrics{}, historyMetrics(nil), watchMetrics(nil), featureMetrics(nil), &quorumMetrics{}, &processlog.Log{}, diskMetric(nil), spaceMetrics{}, layoutMetrics{}, attentionMetrics{}, certificateMetrics(nil))
	var lines []string
	for _, g := range []lagGauge{gaugeLagSum, gaugeLag, gaugeMembers, gaugeState, gaugeOffsetSum, gaugeOffset, gaugeLateAfter, gaugeGroupSeconds, gaugePartitionSeconds, gaugeLost, gaugeMaybeLost, gaugeUnassigned, gaugeUnassignedLost, gaugeUnknown, gaugeFindings, gaugeDenied, gaugeUnread, gaugeLagAge, gaugeLagComplete, gaugeEnd, gaugePartitions} {
		lines = append(lines, g.name+"|"+g.labels+"|"+g.help)
	}
	for _, c := range all.collectors {
		ch := make(chan *prometheus.Desc, 100)
		c.Describe(ch)
		close(ch)
		for d := range ch {
			m := descPattern.FindStringSubmatch(d.String())
			if m == nil {
				t.Fatalf("%s has an unexpected format", d)
			}
			lines = append(lines, m[1]+"|"+m[3]+"|"+m[2])
		}
	}
	slices.Sort(lines)
	return lines
}

// recordingRegistry is a registry that keeps the registered collectors.
type recordingRegistry struct {
	prometheus.Registry
	collectors []prometheus.Collector
}

func (r *recordingRegistry) Register(c prometheus.Collector) error {
	r.collectors = append(r.collectors, c)
	return nil
}

func (r *recordingRegistry) MustRegister(cs ...prometheus.Collector) {
	r.collectors = append(r.collectors, cs...)
}

// TestMetricsAreDocumented checks that docs/reference/metrics.md lists all metrics. With -update it rewrites the table.
func TestMetricsAreDocumented(t *testing.T) {
	file := filepath.Join("..", "..", "..", "docs", "reference", "metrics.md")
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	want := ""
	for line := range strings.Lines(string(raw)) {
		if !strings.HasPrefix(line, "| `kcoord_") && !strings.HasPrefix(line, "| `kafka_") {
			want += line
		}
	}
	for _, line := range describeMetrics(t) {
		cells := strings.Split(line, "|")
		labels := ""
		for l := range strings.SplitSeq(cells[1], ",") {
			if l != "" {
				labels += fmt.Sprintf(" `%s`", l)
			}
		}
		want += fmt.Sprintf("| `%s` |%s | %s |\n", cells[0], labels, cells[2])
	}
	if *update {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if string(raw) != want {
		t.Errorf("docs/reference/metrics.md is out of date (go test ./cmd/internal/server -run Metrics -update); want\n%s", want)
	}
}

// TestMetricsAreCollected checks that Prometheus accepts the metrics, and that every metric in the result of Describe
// is collected.
func TestMetricsAreCollected(t *testing.T) {
	r := prometheus.NewPedanticRegistry()
	r.MustRegister(&coordinatorMetrics{
		func() coordinator.Stats {
			return coordinator.Stats{Groups: map[group.Kind]int{{Protocol: "classic", State: "Empty"}: 2}}
		},
		func() pebblelog.Stats {
			return pebblelog.Stats{Flush: pebblelog.Histogram{Bounds: []float64{1, 2}, Counts: []uint64{1, 2, 3}, Sum: 9}}
		},
	})
	families, err := r.Gather()
	if err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, f := range families {
		got[f.GetName()] = f.String()
	}
	if len(got) != 28 {
		t.Errorf("%d metrics were collected, not 28", len(got))
	}
	flush := got["kafka_coordinator_group_batch_flush_time_seconds"]
	for _, want := range []string{"sample_count:6", "cumulative_count:1", "cumulative_count:3"} {
		if !strings.Contains(flush, want) {
			t.Errorf("%s is not in %s", want, flush)
		}
	}
}

// TestTxnMetricsAreCollected checks that each abort is counted only under its reason.
func TestTxnMetricsAreCollected(t *testing.T) {
	now := time.Unix(1000, 0)
	got := gather(t, &txnMetrics{func() coordinator.TxnStats {
		return coordinator.TxnStats{
			Counters: txn.Counters{Committed: 5, Aborted: 10, TimedOut: 1, Fenced: 2, Killed: 3}, Census: txn.Census{"Ongoing": 4},
			Markers: marker.Counters{Written: 7, Retried: 8}, Waiting: 1, WaitingSince: now.Add(-2 * time.Second),
		}
	}, func() time.Time { return now }})
	for name, want := range map[string]float64{
		"kcoord_transactions_ended_total committed": 5, "kcoord_transactions_ended_total aborted": 4, "kcoord_transactions_ended_total timeout": 1,
		"kcoord_transactions_ended_total fenced": 2, "kcoord_transactions_ended_total admin": 3, "kcoord_transactions_ids Ongoing": 4,
		"kcoord_transactions_markers_total written": 7, "kcoord_transactions_markers_total retried": 8,
		"kcoord_transactions_marker_wait_seconds": 2, "kcoord_transactions_markers_waiting": 1,
	} {
		if got[name] != want {
			t.Errorf("%s is %v, not %v", name, got[name], want)
		}
	}
}

func TestOwnerMetricsAreCollected(t *testing.T) {
	now := time.Unix(1000, 0)
	giveBack := func(age time.Duration) ownership.Moving {
		return ownership.Moving{Move: ownership.Move{To: ownership.Broker, Began: now.Add(-age)}}
	}
	got := gather(t, &ownerMetrics{func() (coordinator.MirrorStats, []ownership.Moving) {
		return coordinator.MirrorStats{Enabled: true, Age: 3 * time.Second, Stalled: 2 * time.Second, Bypassed: 4}, []ownership.Moving{giveBack(time.Minute), giveBack(time.Second)}
	}, func() time.Time { return now }})
	for name, want := range map[string]float64{
		"kcoord_mirror_enabled": 1, "kcoord_mirror_age_seconds": 3, "kcoord_mirror_stalled_seconds": 2, "kcoord_mirror_bypassed_groups": 4,
		"kcoord_moves_running broker": 2, "kcoord_moves_running kcoord": 0, "kcoord_moves_age_seconds": 60,
	} {
		if value, ok := got[name]; !ok || value != want {
			t.Errorf("%s is %v, not %v", name, value, want)
		}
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

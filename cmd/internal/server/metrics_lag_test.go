package server

import (
	"context"
	"errors"
	"maps"
	"math"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// oddGroups is a lag.Source with names that need care in labels.
type oddGroups struct {
	brokerErr error
	shardErr  error
	lacksAges bool
	others    map[string][]entity.Offset
	readers   map[string][]entity.Member
}

func (oddGroups) Shards() int { return 1 }

func (g oddGroups) Scan(_ int, visit func(lag.Scanned)) error {
	offsets := []entity.Offset{
		{Topic: "deleted"}, {Topic: "orders", Partition: 0, Offset: 5}, {Topic: "orders", Partition: 1, Offset: 10},
		{Topic: "orders", Partition: 2}, // its end is unknown
	}
	visit(lag.Scanned{ID: "a\"\\\n日", Offsets: offsets})
	visit(lag.Scanned{ID: "\xff", Offsets: offsets})
	visit(lag.Scanned{ID: "new"})
	for id, offsets := range g.others {
		visit(lag.Scanned{ID: id, Offsets: offsets, Readers: g.readers[id]})
	}
	return g.shardErr
}

func (g oddGroups) Reread(_ time.Time, suspects []lag.Suspect, visit func(lag.Scanned)) error {
	for _, s := range suspects {
		visit(lag.Scanned{ID: s.ID, Offsets: g.others[s.ID], Readers: g.readers[s.ID]})
	}
	return nil
}

func (g oddGroups) Ranges([]string) (lag.Ranges, error) {
	return lag.Ranges{"orders": {0: {End: 10}, 1: {End: 10}}, "emptied": {0: {Start: 10, End: 10}}}, g.brokerErr
}

func (g oddGroups) Lines(queries []timeline.Query) []*timeline.Line {
	return (&timeline.Finder{Brokers: g}).Find(context.Background(), queries)
}

// Search finds the record that the groups must read next. It is an hour old.
func (oddGroups) Search(context.Context, map[timeline.Partition]int64) map[timeline.Partition]timeline.Record {
	return map[timeline.Partition]timeline.Record{{Topic: "orders"}: {Offset: 5, Timestamp: time.Now().Add(-time.Hour).UnixMilli()}}
}

func (oddGroups) Read(context.Context, map[timeline.Partition]timeline.Span) map[timeline.Partition]timeline.Chunk {
	return nil
}

// compute returns a snapshot that has taken no time.
func (g oddGroups) compute(t *testing.T, keepPartitions bool) (s *lag.Snapshot) {
	synctest.Test(t, func(t *testing.T) {
		s = (&lag.Cache{KeepPartitions: keepPartitions, SkipAges: g.lacksAges}).Fresh(t.Context(), &g)
	})
	return s
}

func findOrders(name string) *upstream.Topic {
	return map[string]*upstream.Topic{"orders": {Partitions: 3}}[name]
}

// TestLagMetrics checks which lags are exported, and that one unusual group does not affect the others.
func TestLagMetrics(t *testing.T) {
	const sum, seconds, odd = "kafka_consumergroup_lag_sum ", "kcoord_group_lag_seconds ", "a\"\\\n日"
	const end = "kafka_topic_partition_current_offset "
	const unknown, unread = "kcoord_group_lag_unknown_partitions ", "kcoord_lag_unread_shards"
	for name, tc := range map[string]struct {
		snapshot   *lag.Snapshot
		isFollower bool
		want       map[string]float64
	}{
		"topics": {snapshot: oddGroups{}.compute(t, false), want: map[string]float64{"kcoord_lag_complete": 1, sum + odd + " orders": 5, seconds + odd: 3600}},
		"partitions": {snapshot: oddGroups{}.compute(t, true), want: map[string]float64{
			"kcoord_lag_complete": 1, sum + odd + " orders": 5, "kafka_consumergroup_lag " + odd + " 0 orders": 5, "kafka_consumergroup_lag " + odd + " 1 orders": 0,
			seconds + odd: 3600, "kcoord_group_partition_lag_seconds " + odd + " 0 orders": 3600, "kcoord_group_partition_lag_seconds " + odd + " 1 orders": 0,
			end + "0 orders": 10, end + "1 orders": 10, end + "0 emptied": 10, "kafka_topic_partitions orders": 3,
		}},
		"a broker is down": {
			snapshot: oddGroups{brokerErr: errors.New("down")}.compute(t, false), want: map[string]float64{
				"kcoord_lag_complete": 0, sum + odd + " orders": 5, seconds + odd: 3600, unknown + odd + " no_end": 2,
			},
		},
		"without seconds": {
			snapshot: oddGroups{lacksAges: true}.compute(t, false), want: map[string]float64{"kcoord_lag_complete": 1, sum + odd + " orders": 5},
		},
		"beyond the end, without seconds": {
			snapshot: oddGroups{lacksAges: true, others: map[string][]entity.Offset{"beyond": {{Topic: "emptied", Offset: 11}}}}.compute(t, false),
			want:     map[string]float64{"kcoord_lag_complete": 0, sum + odd + " orders": 5, sum + "beyond emptied": 0, unknown + "beyond beyond_end": 1},
		},
		"unknown is not 0": {
			snapshot: oddGroups{others: map[string][]entity.Offset{
				"uncommitted": {{Topic: "orders", Offset: 10}, {Topic: "orders", Partition: 1, Offset: lag.Uncommitted}},
				"untimed":     {{Topic: "orders", Offset: 10}, {Topic: "orders", Partition: 1, Offset: 9}},
				"overtaken":   {{Topic: "emptied", Offset: 3}},
				"at-marker":   {{Topic: "emptied", Offset: 9}},
				"beyond":      {{Topic: "orders", Offset: 10}, {Topic: "orders", Partition: 1, Offset: 11}},
				"stopped":     {{Topic: "orders", Offset: 10}},
			}}.compute(t, false),
			want: map[string]float64{
				"kcoord_lag_complete": 0, sum + odd + " orders": 5, seconds + odd: 3600,
				sum + "uncommitted orders": 0, unknown + "uncommitted no_commit": 1, sum + "untimed orders": 1, unknown + "untimed no_age": 1,
				sum + "overtaken emptied": 0, seconds + "overtaken": 0, "kcoord_group_lost_records overtaken emptied": 7,
				sum + "at-marker emptied": 0, seconds + "at-marker": 0, "kcoord_group_maybe_lost_records at-marker emptied": 1,
				sum + "beyond orders": 0, unknown + "beyond beyond_end": 1, sum + "stopped orders": 0, unknown + "stopped no_commit": 1,
			},
		},
		"partitions without a member": {
			snapshot: oddGroups{
				others:  map[string][]entity.Offset{"moved-on": {{Topic: "orders", Offset: 5}, {Topic: "emptied", Offset: 3}}, "idle": nil},
				readers: map[string][]entity.Member{"moved-on": {{Topics: []string{"other"}}}, "idle": {{Topics: []string{"orders"}}}},
			}.compute(t, false),
			want: map[string]float64{
				"kcoord_lag_complete": 0, sum + odd + " orders": 5, seconds + odd: 3600,
				sum + "moved-on orders": 0, sum + "moved-on emptied": 0, seconds + "moved-on": 0,
				"kcoord_group_unassigned_records moved-on orders": 5, "kcoord_group_unassigned_lost_records moved-on emptied": 7,
				"kcoord_group_unassigned_records idle orders": 20, unknown + "idle no_commit": 2,
			},
		},
		"an unreadable group": {
			snapshot: oddGroups{shardErr: errors.New("unreadable")}.compute(t, false),
			want:     map[string]float64{"kcoord_lag_complete": 0, sum + odd + " orders": 5, seconds + odd: 3600, unread: 1},
		},
		"the watcher is behind": {
			snapshot: oddGroups{shardErr: lag.NewBrokerError(errors.New("behind"))}.compute(t, false),
			want:     map[string]float64{"kcoord_lag_complete": 0, sum + odd + " orders": 5, seconds + odd: 3600},
		},
		"not computed yet": {want: map[string]float64{"kcoord_lag_complete": 0}},
		"follower":         {isFollower: true},
	} {
		h := metricsHandler{prometheus.NewRegistry(), func(context.Context) (*lag.Snapshot, bool) { return tc.snapshot, !tc.isFollower }, findOrders}
		for _, isCompressed := range []bool{false, true} {
			got := scrapeGauges(t, h, isCompressed)
			if _, hasAge := got["kcoord_lag_age_seconds"]; hasAge != (tc.snapshot != nil) {
				t.Errorf("%s: has an age: %t", name, hasAge)
			}
			for _, other := range []lagGauge{gaugeFindings, gaugeMembers, gaugeState, gaugeOffset} {
				maps.DeleteFunc(got, func(name string, _ float64) bool { return strings.HasPrefix(name, other.name) })
			}
			delete(got, "kcoord_lag_read_denied_partitions")
			if got[unread] == 0 {
				delete(got, unread)
			}
			delete(got, "kcoord_lag_age_seconds")
			if !maps.Equal(got, tc.want) {
				t.Errorf("%s: %v, not %v", name, got, tc.want)
			}
		}
	}
}

func TestFindingsMetric(t *testing.T) {
	s := oddGroups{others: map[string][]entity.Offset{
		"overtaken": {{Topic: "emptied", Offset: 3}}, "current": {{Topic: "emptied", Offset: 10}}, "beyond": {{Topic: "emptied", Offset: 11}},
	}}.compute(t, false)
	got := scrapeGauges(t, metricsHandler{prometheus.NewRegistry(), func(context.Context) (*lag.Snapshot, bool) { return s, true }, findOrders}, false)
	maps.DeleteFunc(got, func(name string, _ float64) bool { return !strings.HasPrefix(name, gaugeFindings.name) })
	want := map[string]float64{
		"kcoord_group_findings overtaken lost-records": 1, "kcoord_group_findings beyond not-judged": 1, "kcoord_group_findings a\"\\\n日 not-judged": 1,
	}
	if !maps.Equal(got, want) {
		t.Errorf("%v, not %v", got, want)
	}
}

func TestActivityMetrics(t *testing.T) {
	const odd = "a\"\\\n日"
	many := map[string][]entity.Offset{}
	for i := range manyGroups {
		many[strconv.Itoa(i)] = nil
	}
	for _, tc := range []struct {
		groups oddGroups
		series string
		want   float64 // 0: absent
	}{
		{oddGroups{}, gaugeOffsetSum.name + " " + odd + " orders", 15},
		{oddGroups{brokerErr: errors.New("down")}, gaugeOffsetSum.name + " " + odd + " orders", 0},
		{oddGroups{}, gaugeState.name + " new Empty", 1},
		{oddGroups{others: many}, gaugeState.name + " new Empty", 0},
	} {
		s := tc.groups.compute(t, false)
		got := scrapeGauges(t, metricsHandler{prometheus.NewRegistry(), func(context.Context) (*lag.Snapshot, bool) { return s, true }, findOrders}, false)
		if got[tc.series] != tc.want {
			t.Errorf("%q is %v, not %v", tc.series, got[tc.series], tc.want)
		}
	}
}

// TestSeriesOfOddIDs puts each byte into an id, and compares all series of these groups.
func TestSeriesOfOddIDs(t *testing.T) {
	ids := []string{"id\\n", "id\\", `id"} 1`, "idé\u2028🙂", "id" + strings.Repeat(`"`, 32_000)}
	for c := range 256 {
		ids = append(ids, "id"+string([]byte{byte(c)})+"x")
	}
	groups, want := oddGroups{others: map[string][]entity.Offset{}}, map[string]float64{}
	for _, id := range ids {
		groups.others[id] = []entity.Offset{{Topic: "emptied", Offset: 3}}
		if !utf8.ValidString(id) {
			continue
		}
		want["kafka_consumergroup_lag_sum "+id+" emptied"] = 0
		want["kafka_consumergroup_current_offset_sum "+id+" emptied"] = 3
		want["kafka_consumergroup_members "+id] = 0
		want["kafka_consumergroup_state "+id+" Empty"] = 1
		want["kcoord_group_lag_seconds "+id] = 0
		want["kcoord_group_lost_records "+id+" emptied"] = 7
		want["kcoord_group_findings "+id+" lost-records"] = 1
	}
	groups.others["console-consumer-1"] = nil
	s := groups.compute(t, false)
	h := metricsHandler{prometheus.NewRegistry(), func(context.Context) (*lag.Snapshot, bool) { return s, true }, findOrders}
	for _, format := range []expfmt.FormatType{expfmt.TypeTextPlain, expfmt.TypeOpenMetrics, expfmt.TypeProtoDelim} {
		got := scrapeGauges(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Header.Set("Accept", string(expfmt.NewFormat(format)))
			h.ServeHTTP(w, r)
			if got := w.Header().Get("Content-Type"); got != "text/plain; version=0.0.4; charset=utf-8" {
				t.Errorf("the page has the type %s", got)
			}
		}), true)
		if !math.IsInf(got["kcoord_group_late_after_seconds console-consumer-1"], 1) {
			t.Error("the group of a tool can be late")
		}
		maps.DeleteFunc(got, func(series string, _ float64) bool { return !strings.Contains(series, " id") })
		if !maps.Equal(got, want) {
			t.Errorf("%.60v, not %.60v", got, want)
		}
	}
}

// scrapeGauges reads a page with Prometheus's parser. It returns the values by their names and labels.
func scrapeGauges(t *testing.T, h http.Handler, isCompressed bool) map[string]float64 {
	t.Helper()
	server := httptest.NewServer(h)
	defer server.Close()
	server.Client().Transport.(*http.Transport).DisableCompression = !isCompressed
	resp, err := server.Client().Get(server.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(resp.Body)
	if err != nil || resp.Uncompressed != isCompressed {
		t.Fatalf("%v; compressed: %t, not %t", err, resp.Uncompressed, isCompressed)
	}
	got := map[string]float64{}
	for family, f := range families {
		for _, m := range f.GetMetric() {
			name := family
			for _, l := range m.GetLabel() {
				name += " " + l.GetValue()
			}
			got[name] = m.GetGauge().GetValue()
		}
	}
	return got
}

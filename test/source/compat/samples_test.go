package compat

import (
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/test/helpers/rig"
)

// logSamples are months apart, so the history never thins them. The topic gains a partition, and is then created again.
var logSamples = []history.LogSample{
	{At: 1_700_000_000_000, TopicID: [16]byte{1}, Starts: []int64{0}, Ends: []int64{100}},
	{At: 1_710_000_000_000, TopicID: [16]byte{1}, Starts: []int64{40}, Ends: []int64{1 << 40}},
	{At: 1_720_000_000_000, TopicID: [16]byte{1}, Starts: []int64{history.None, 3}, Ends: []int64{history.None, 9}},
	{At: 1_730_000_000_000, TopicID: [16]byte{2}, Starts: []int64{0}, Ends: []int64{5}},
}

// TestReleasedLogSamples opens a node in this process, because no command prints the samples of logs.
func TestReleasedLogSamples(t *testing.T) {
	t.Parallel()
	eachRelease(t, "samples.zip", func(t *testing.T, file string) {
		dir := t.TempDir()
		withNode(t, dir, func(n *coordinator.Node) {
			rig.Check(t, n.AddLogSamples(t.Context(), map[string][]history.LogSample{topic: logSamples}))
		})
		pack(t, dir, file)
	}, func(t *testing.T, file string) {
		withNode(t, unpack(t, file), func(n *coordinator.Node) {
			if got, err := n.LogSamples(t.Context(), topic); err != nil || !reflect.DeepEqual(got, logSamples) {
				t.Errorf("got %v and the error %v, want %v", got, err, logSamples)
			}
		})
	})
}

func withNode(t *testing.T, dir string, use func(*coordinator.Node)) {
	backend, err := pebblelog.Open(filepath.Join(dir, "node", "coordinator"), coordinator.Index, pebblelog.Options{})
	rig.Check(t, err)
	defer func() { rig.Check(t, backend.Close()) }()
	n, err := coordinator.Open(coordinator.Options{
		Backend: backend, Shards: 1, TxnShards: 1,
		History: coordinator.HistoryConfig{Enabled: true, Retention: 100 * 365 * 24 * time.Hour, MaxBytes: 1 << 30, SampleInterval: time.Minute},
	})
	rig.Check(t, err)
	defer n.Close()
	use(n)
}

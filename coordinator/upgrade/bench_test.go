package upgrade_test

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
	"github.com/kcoord/kcoord/test/helpers/quantile"
)

// The benchmarks store benchOffsets offsets. Each group has benchGroup of them.
const (
	benchOffsets = 1_000_000
	benchGroup   = 1000
)

// openWithOffsets returns a backend with n offsets that have topic ids.
func openWithOffsets(b *testing.B, n int) *pebblelog.Backend {
	b.Helper()
	store, err := pebblelog.Open(b.TempDir(), coordinator.Index, pebblelog.Options{})
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { store.Close() })
	v := groupmeta.NewOffsetCommitValue()
	v.Offset, v.LeaderEpoch, v.CommitTimestamp, v.TopicID[0] = 1234567, 5, time.Now().UnixMilli(), 1
	value, err := v.AppendTo(nil, 4)
	if err != nil {
		b.Fatal(err)
	}
	byShard := map[storage.ShardID][]storage.Record{}
	for i := range n {
		k := groupmeta.OffsetCommitKey{Group: fmt.Sprintf("group-%05d", i/benchGroup), Topic: fmt.Sprintf("topic-%03d", i%benchGroup/100), Partition: int32(i % 100)}
		key, err := k.AppendTo(nil)
		if err != nil {
			b.Fatal(err)
		}
		id := coordinator.ShardOf(k.Group, testShards)
		byShard[id] = append(byShard[id], storage.Record{Key: key, Value: value, Time: time.Now()})
	}
	for id, recs := range byShard {
		for part := range slices.Chunk(recs, 10_000) {
			appendRecords(b, store, id, part)
		}
	}
	return store
}

// BenchmarkPlan plans a downgrade in which a million offsets lose their topic id.
func BenchmarkPlan(b *testing.B) {
	store := openWithOffsets(b, benchOffsets)
	n := openNode(b, store, nil)
	defer n.Close()
	to, err := metadataversion.ParseTarget("3.3.2")
	if err != nil {
		b.Fatal(err)
	}
	runtime.GC()
	var before, most runtime.MemStats
	runtime.ReadMemStats(&before)
	var peak uint64
	for b.Loop() {
		plan, err := n.Versions.PlanDowngrade(b.Context(), to, func(p upgrade.Progress) {
			if p.Records%(64*4096) == 0 {
				runtime.ReadMemStats(&most)
				peak = max(peak, most.HeapInuse)
			}
		})
		if err != nil || plan.Records != benchOffsets || plan.Losses[0].Records != benchOffsets {
			b.Fatalf("%v, %v", plan, err)
		}
	}
	b.ReportMetric(float64(peak)/1e6, "MB-heap")
	b.ReportMetric(float64(before.HeapInuse)/1e6, "MB-heap-before")
}

// BenchmarkRequestsDuringRewrite measures the latency of commits with and without a rewrite.
func BenchmarkRequestsDuringRewrite(b *testing.B) {
	upgrade.SetRest(upgrade.UsualRest)
	defer upgrade.SetRest(0)
	for b.Loop() {
		store := openWithOffsets(b, benchOffsets/5)
		n := openNode(b, store, store.Checkpoint)
		to, err := metadataversion.ParseTarget("3.3.2")
		if err != nil {
			b.Fatal(err)
		}
		usual := commitLatency(b, n, func() { time.Sleep(3 * time.Second) })
		var took time.Duration
		during := commitLatency(b, n, func() {
			began := time.Now()
			if _, err := n.Versions.Change(b.Context(), upgrade.Change{To: to, Force: true}); err != nil {
				b.Error(err)
			}
			n.Versions.AwaitRewrite()
			took = time.Since(began)
		})
		b.ReportMetric(float64(usual.Microseconds())/1000, "ms-p99-usual")
		b.ReportMetric(float64(during.Microseconds())/1000, "ms-p99-rewrite")
		b.ReportMetric(took.Seconds(), "s-rewrite")
		n.Close()
	}
}

// commitLatency runs 16 clients that commit while the function span runs. It returns the 99th percentile of their
// latency.
func commitLatency(b *testing.B, n *coordinator.Node, span func()) time.Duration {
	var stop atomic.Bool
	var clients sync.WaitGroup
	var mu sync.Mutex
	var all []time.Duration
	for c := range 16 {
		clients.Go(func() {
			var mine []time.Duration
			for i := 0; !stop.Load(); i++ {
				began := time.Now()
				ch := make(chan error, 1)
				n.Group(commit(fmt.Sprintf("client-%d", c), "t", int64(i)), func(r group.Response, err error) {
					if err == nil && r.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode != 0 {
						err = fmt.Errorf("%+v", r)
					}
					ch <- err
				})
				if err := <-ch; err != nil {
					b.Error(err)
				}
				mine = append(mine, time.Since(began))
			}
			mu.Lock()
			all = append(all, mine...)
			mu.Unlock()
		})
	}
	span()
	stop.Store(true)
	clients.Wait()
	return quantile.Of(all, 0.99)
}

package coordinator

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/test/helpers/quantile"
)

// BenchmarkColdRead fetches a group of 300,000 offsets for the first time since the start, while clients commit in
// other shards. It compares the 99th percentile of the clients' latency before and during the read. Run it with
// -benchtime 5x. Each reported number is then the median of five rounds.
func BenchmarkColdRead(b *testing.B) {
	const topics, partitions = 300, 1000
	dir := b.TempDir()
	store, n := diskNode(b, dir, time.Hour)
	for t := range topics {
		do[group.Response](b, n, wideCommit("big", fmt.Sprint("topic-", t), partitions))
	}
	n.Close()
	store.Close()

	var ratios []float64
	var before, during, took []time.Duration
	for range b.N {
		store, n = diskNode(b, dir, time.Hour)
		before = append(before, commitsBeside(b, n, "big", func() { time.Sleep(2 * time.Second) }))
		during = append(during, commitsBeside(b, n, "big", func() {
			began := time.Now()
			r := do[group.Response](b, n, group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{Group: "big", MemberEpoch: -1}})
			took = append(took, time.Since(began))
			if got := len(r.(*kmsg.OffsetFetchResponseGroup).Topics); got != topics {
				b.Errorf("%d topics", got)
			}
		}))
		ratios = append(ratios, float64(during[len(during)-1])/float64(before[len(before)-1]))
		b.Logf("p99 before %v, during %v of %v", before[len(before)-1], during[len(during)-1], took[len(took)-1])
		n.Close()
		store.Close()
	}
	b.ReportMetric(quantile.Median(ratios), "p99-ratio")
	b.ReportMetric(quantile.Median(before).Seconds()*1000, "ms-p99-before")
	b.ReportMetric(quantile.Median(during).Seconds()*1000, "ms-p99-during")
	b.ReportMetric(quantile.Median(took).Seconds()*1000, "ms-read")
}

// BenchmarkRetentionCheck measures the first retention check after a start, with 1,000,000 offsets of 4,000 groups,
// while clients commit. It compares the 99th percentile of the clients' latency before the check with that in the first
// five seconds of the check.
func BenchmarkRetentionCheck(b *testing.B) {
	const groups, partitions, check = 4000, 250, 3 * time.Second
	dir := b.TempDir()
	store, n := diskNode(b, dir, time.Hour)
	for g := range groups {
		do[group.Response](b, n, wideCommit(fmt.Sprint("stored-", g), "t", partitions))
	}
	n.Close()
	store.Close()
	var before, during []time.Duration
	var idle int64
	for range b.N {
		store, n = diskNode(b, dir, check)
		before = append(before, commitsBeside(b, n, "", func() { time.Sleep(check - 100*time.Millisecond) }))
		during = append(during, commitsBeside(b, n, "", func() { time.Sleep(5 * time.Second) }))
		idle = max(idle, n.Stats().Idle)
		n.Close()
		store.Close()
	}
	b.ReportMetric(quantile.Median(before).Seconds()*1000, "ms-p99-before")
	b.ReportMetric(quantile.Median(during).Seconds()*1000, "ms-p99-during")
	b.ReportMetric(float64(idle)/1e6, "MB-idle")
}

// commitsBeside runs 40 clients that commit every few milliseconds while the function span runs. It returns the 99th
// percentile of their latency. Their groups are in other shards than the group in the argument id. Four more clients
// commit in the shard of this group, but their latency is not measured.
func commitsBeside(b *testing.B, n *Node, id string, span func()) time.Duration {
	var here, elsewhere []string
	for i := 0; len(here) < 4 || len(elsewhere) < 40; i++ {
		if c := fmt.Sprint("client-", i); n.groups.Partition(c) == n.groups.Partition(id) {
			here = append(here, c)
		} else {
			elsewhere = append(elsewhere, c)
		}
	}
	var p99 time.Duration
	commitsOf(b, n, here[:4], 5*time.Millisecond, func() {
		p99 = commitsOf(b, n, elsewhere[:40], 5*time.Millisecond, span)
	})
	return p99
}

// commitsOf runs one client for each group. The clients commit while the function span runs, and pause after each
// commit. commitsOf returns the 99th percentile of their latency.
func commitsOf(b *testing.B, n *Node, ids []string, pause time.Duration, span func()) time.Duration {
	var stop atomic.Bool
	var clients sync.WaitGroup
	var mu sync.Mutex
	var all []time.Duration
	for _, id := range ids {
		clients.Go(func() {
			var mine []time.Duration
			for i := int64(0); !stop.Load(); i++ {
				began := time.Now()
				do[group.Response](b, n, commit(id, "t", i))
				mine = append(mine, time.Since(began))
				time.Sleep(pause)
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

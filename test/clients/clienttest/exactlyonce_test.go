package clienttest

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

const (
	invoices = "invoices"
	// minimum number of transactions that the workers commit between two kills
	minCommits = 20
	// maximum number of records in a transaction
	maxRecords = 5
)

// TestExactlyOnce kills kcoord repeatedly while workers consume, transform and produce with transactions, and while one
// of them joins and leaves. At the end the output must contain each input record exactly once, and all offsets must be
// committed.
func TestExactlyOnce(t *testing.T) {
	t.Parallel()
	forEachLibrary(t, bothProtocols(), testExactlyOnce)
}

func testExactlyOnce(t *testing.T, l library) {
	k := start(t, "transaction.abort.timed.out.transaction.cleanup.interval.ms=500")
	g := newGroup(t, l, k)
	k.topic(invoices, partitions, 0)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var producing sync.WaitGroup
	// Each round produces only slightly more records than it needs. Otherwise the number of records that are left after
	// the last kill would depend on the speed of the machine.
	var rounds atomic.Int64
	producing.Go(func() { g.keepProducing(ctx, func() bool { return rounds.Add(-1) >= 0 }) })

	var all []*txnworker.Worker
	work := func(name string) (leave func()) {
		w := &txnworker.Worker{
			ID: g.id + "-" + name, Group: g.id, Input: topic, Output: invoices, MaxRecords: maxRecords,
			Options: l.protocol.Franz(
				kgo.SeedBrokers(k.address), kgo.TransactionTimeout(session), kgo.RetryBackoffFn(retryBackoff), kgo.MetadataMinAge(retrySoon),
				kgo.HeartbeatInterval(heartbeat), kgo.SessionTimeout(session), kgo.RebalanceTimeout(rebalance),
			),
			OnError: func(err error) { t.Logf("worker %s: %v", name, err) },
		}
		all = append(all, w)
		return rig.InBackground(t, w.Run)
	}
	committed := func() (n int64) {
		for _, w := range all {
			n += w.Commits()
		}
		return n
	}
	workers := map[string]func(){"anna": work("anna"), "ben": work("ben"), "carla": work("carla")}
	for i := range killsOf(16) {
		rounds.Store(3 * minCommits * maxRecords / 2 / partitions)
		before := committed()
		rig.Retry(t, "the workers go on", func() error {
			if n := committed() - before; n < minCommits {
				return fmt.Errorf("%d transactions are committed", n)
			}
			return nil
		})
		k.kill()
		k.Start()
		switch i % 4 { // so that the next kill happens during a rebalance
		case 0:
			workers["dora"] = work("dora")
		case 2:
			workers["dora"]()
		}
	}
	stop()
	producing.Wait()
	e := g.ends()
	g.committedTo(e)
	l.protocol.AwaitGroup(t, k.client(), g.id)
	for _, leave := range workers {
		leave()
	}
	k.checkExactlyOnce(e)
	g.committedTo(e)
	t.Logf("%d transactions, partitions end at %v", committed(), e)
}

// committedTo waits until the group's offsets have reached the ends of the partitions.
func (g *group) committedTo(e ends) {
	g.t.Helper()
	rig.Retry(g.t, "all offsets are committed", func() error {
		at, err := g.admin.committed(g.id, topic, partitions)
		for p, end := range e {
			if err == nil && at[p] != end {
				err = fmt.Errorf("partition %d: %d of %d", p, at[p], end)
			}
		}
		return err
	})
}

// checkExactlyOnce checks that the output contains each input record exactly once, and in order.
func (k *child) checkExactlyOnce(e ends) {
	k.t.Helper()
	var byPartition [partitions]int64
	for p, end := range e {
		byPartition[p] = end
	}
	rig.Check(k.t, txnworker.Topic{Broker: k.address, Name: invoices, Partitions: partitions}.Check(k.t.Context(), byPartition[:]))
}

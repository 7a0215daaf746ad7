package clienttest

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestKillLoop kills kcoord repeatedly while a group consumes new records. Members join and leave, and an auditor keeps
// checking the acknowledged offsets. At the end every record must have been consumed at least once.
func TestKillLoop(t *testing.T) {
	t.Parallel()
	forEachLibrary(t, bothProtocols(), testKillLoop)
}

func testKillLoop(t *testing.T, l library) {
	g := newGroup(t, l, start(t))
	for _, c := range []string{"anna", "ben", "carla"} {
		g.join(c, "")
	}
	g.waitBalanced()

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var all sync.WaitGroup
	all.Go(func() { g.keepProducing(ctx, func() bool { return true }) })
	all.Go(func() { g.audit(ctx) })
	for i := range killsOf(12) {
		before := g.ledger.acknowledgements()
		rig.Retry(t, "the group goes on", func() error {
			if n := g.ledger.acknowledgements() - before; n < 60 {
				return fmt.Errorf("%d acknowledgements", n)
			}
			return nil
		})
		g.kcoord.kill()
		g.kcoord.Start()
		switch i % 4 { // so that the next kill happens during a rebalance
		case 0:
			g.join("dora", "")
		case 2:
			g.leave("dora")
		}
	}
	stop()
	all.Wait()
	g.waitBalanced()
	e := g.ends()
	rig.Retry(t, "everything is consumed", func() error { return g.ledger.allConsumed(e) })
	g.checkOffsets()
	t.Logf("%d acknowledged offsets, partitions end at %v", g.ledger.acknowledgements(), e)
}

// keepProducing writes records in rounds, one record to each partition. It skips a round if may() returns false. A
// record may be written twice if the response was lost in a kill. Idempotence is off, because the embedded broker loses
// its producer state in a kill.
func (g *group) keepProducing(ctx context.Context, may func() bool) {
	c := g.kcoord.client(kgo.DisableIdempotentWrite())
	for ctx.Err() == nil {
		if !may() {
			pause(ctx)
			continue
		}
		if err := g.kcoord.produce(ctx, c, topic, partitions, 1); err != nil && ctx.Err() == nil {
			g.t.Error(err)
			return
		}
	}
}

// audit fetches the committed offsets again and again, as a client without a member id, and compares them with the
// acknowledged ones. It ignores errors while kcoord is not running.
func (g *group) audit(ctx context.Context) {
	for ctx.Err() == nil && !g.t.Failed() {
		acked := g.ledger.ackedOffsets()
		committed, err := g.admin.committed(g.id, topic, partitions)
		if err == nil {
			err = checkCommitted(acked, committed)
			if err != nil {
				g.t.Error(err)
			}
		}
		pause(ctx)
	}
}

func (g *group) ends() ends {
	g.t.Helper()
	e := ends{}
	rig.Retry(g.t, "the topic's end is known", func() error {
		os, err := kadm.NewClient(g.kcoord.client()).ListEndOffsets(g.t.Context(), topic)
		if err != nil {
			return err
		}
		os.Each(func(o kadm.ListedOffset) { e[o.Partition] = o.Offset })
		return os.Error()
	})
	return e
}

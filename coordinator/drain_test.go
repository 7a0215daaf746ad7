package coordinator

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/storage"
)

func (w *world) drain() (resume func()) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	return w.node.DrainWrites(ctx)
}

func (c *modelClient) beginWrite() (isAdmitted bool) {
	v, _ := txnAsk[txn.WriteVerdict](c.w.node, txn.BeginWrite{TransactionalID: c.id, Producer: *c.producer, Topics: partitionOfT(0)})
	return v.Counted
}

func (c *modelClient) endWrite(isLost bool) {
	txnAsk[txn.Result](c.w.node, txn.EndWrite{TransactionalID: c.id, Producer: *c.producer, Unanswered: isLost})
}

// abortKeepsEpoch hides the partition, so that any doubt ends the epoch.
func (c *modelClient) abortKeepsEpoch() bool {
	c.w.locked(func() { c.w.partitions[0].isHidden = true })
	c.end(false)
	return c.code == 0 && c.add(0)
}

func TestAbortAfterDrain(t *testing.T) {
	for name, c := range map[string]struct {
		keepsEpoch bool
		run        func(w *world, p *modelClient)
	}{
		"a stop":    {true, func(w *world, _ *modelClient) { w.drain(); w.restart() }},
		"two stops": {true, func(w *world, _ *modelClient) { w.drain(); w.restart(); w.drain(); w.elect() }},
		"a slow write": {true, func(w *world, p *modelClient) {
			p.beginWrite()
			time.AfterFunc(time.Second, func() { p.endWrite(false) })
			w.drain()
			w.elect()
		}},
		"another producer's silent write": {true, func(w *world, _ *modelClient) {
			other := w.client("other", 1)
			other.add(0)
			other.beginWrite()
			w.drain()
			w.elect()
		}},
		"a crash":                  {false, func(w *world, _ *modelClient) { w.restart() }},
		"a stop and a crash":       {false, func(w *world, _ *modelClient) { w.drain(); w.restart(); w.restart() }},
		"a crash and a stop":       {false, func(w *world, _ *modelClient) { w.restart(); w.drain(); w.restart() }},
		"a silent write":           {false, func(w *world, p *modelClient) { p.beginWrite(); w.drain(); w.restart() }},
		"a lost write":             {false, func(w *world, p *modelClient) { p.beginWrite(); p.endWrite(true); w.drain(); w.restart() }},
		"an older release has led": {false, func(w *world, _ *modelClient) { w.drain(); w.epoch.Add(1); w.elect() }},
		"a restore":                {false, func(w *world, _ *modelClient) { w.drain(); w.save(); w.restore(true) }},
		"a write of version 2": {false, func(w *world, p *modelClient) {
			txnAsk[txn.Result](w.node, txn.AddImplicit{TransactionalID: p.id, Producer: *p.producer, Topics: partitionOfT(0)})
			w.drain()
			w.restart()
		}},
		"a shard opens again": {false, func(w *world, p *modelClient) {
			w.drain()
			w.restart()
			p.beginWrite()
			_ = w.node.txns.Of(p.id).Reopen(func(storage.Offset) {})
		}},
		"a failed transfer and a crash": {false, func(w *world, p *modelClient) {
			began := time.Now()
			time.AfterFunc(time.Second, w.drain())
			if !p.beginWrite() || time.Since(began) < time.Second {
				w.fatalf("the write has not waited for the end of the drain")
			}
			w.elect()
		}},
	} {
		inWorld(t, name, func(w *world) {
			p := w.client("p", 1)
			p.write(0)
			c.run(w, p)
			if p.abortKeepsEpoch() != c.keepsEpoch {
				w.fatalf("the producer gets code %d", p.code)
			}
		})
	}
}

func TestNoWriteWhileTheProofIsStored(t *testing.T) {
	inWorld(t, "the disk stalls after a failed transfer", func(w *world) {
		p := w.client("p", 1)
		p.write(0)
		resume := w.drain()
		w.store.Hold()
		resume()
		time.AfterFunc(time.Second, w.node.BeginShutdown)
		if p.beginWrite() {
			w.fatalf("the write is admitted")
		}
		w.restart()
	})
}

func TestStalledDiskHardlyDelaysADrain(t *testing.T) {
	inWorld(t, "a stop", func(w *world) {
		w.client("p", 1).write(0)
		w.settle()
		w.store.Hold()
		began := time.Now()
		w.drain()
		if time.Since(began) != time.Second {
			w.fatalf("the drain takes %s", time.Since(began))
		}
		w.restart()
	})
}

func TestShutdownEndsTheWaitForAMissingMarker(t *testing.T) {
	inWorld(t, "AddPartitionsToTxn", func(w *world) {
		p := w.client("p", 1)
		p.write(0)
		w.hide(0, 1, 2)
		p.end(true)
		w.wait(time.Minute)
		began := time.Now()
		time.AfterFunc(time.Second, w.node.BeginShutdown)
		p.add(0)
		if p.code != kerr.ConcurrentTransactions.Code || time.Since(began) != time.Second {
			w.fatalf("code %d after %s", p.code, time.Since(began))
		}
	})
}

func TestMarkersThatWaitForAWriteAreReported(t *testing.T) {
	inWorld(t, "a commit", func(w *world) {
		p := w.client("p", 1)
		p.write(0)
		p.beginWrite()
		p.end(true)
		w.wait(time.Second)
		x, _ := txnAsk[txn.Explanation](w.node, txn.Explain{TransactionalID: p.id})
		if s := w.node.TxnStats(); s.Waiting != 1 || time.Since(s.WaitingSince) < time.Second || !strings.HasPrefix(x.Obstacle, "t-0 lacks its marker, because a broker") {
			w.fatalf("%d transactions wait since %s: %q", s.Waiting, s.WaitingSince, x.Obstacle)
		}
		w.wait(time.Minute) // the broker stays silent
		if s := w.node.TxnStats(); s.Waiting != 0 {
			w.fatalf("%d transactions wait", s.Waiting)
		}
	})
}

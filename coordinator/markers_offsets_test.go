package coordinator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator/txn"
)

// writeWithOffsets writes to partitions, and sends offsets to a group of the broker. The results are the output and the offsets.
func (c *modelClient) writeWithOffsets(partitions ...int32) (output, offsets *modelTxn) {
	output, offsets = c.write(partitions...), &modelTxn{}
	c.addOf(txn.BrokerOffsetsTopic, 0)
	c.w.locked(func() {
		offsets.records = append(offsets.records, c.w.produce(offsetsOfBroker, *c.producer, time.Now()))
	})
	return output, offsets
}

func (w *world) expectNow(name string, x *modelTxn, want string) {
	if got := w.outcomes(x); got != want {
		w.fatalf("%s: %q, want %q", name, got, want)
	}
}

func TestOffsetsAtTheBrokerWaitForMissingMarker(t *testing.T) {
	for name, c := range map[string]struct{ before, meanwhile func(*world) }{
		"nothing":     {},
		"an election": {meanwhile: (*world).elect},
		"a restart":   {meanwhile: (*world).restart},
		"a restore":   {meanwhile: func(w *world) { w.save(); w.restore(true) }},
		"a restore before the marker is stored": {
			before: func(w *world) { w.save(); w.restore(true) },
		},
	} {
		for _, version := range []int16{1, 2} {
			for _, areOffsetsMissing := range []bool{false, true} {
				inWorld(t, fmt.Sprint(name, " ", version, " ", areOffsetsMissing), func(w *world) {
					p := w.client("p", version)
					output, offsets := p.writeWithOffsets(0, 1)
					w.hide(0)
					if areOffsetsMissing {
						w.hide(offsetsOfBroker)
					}
					p.end(true)
					if c.before != nil {
						c.before(w)
					}
					w.wait(time.Minute)
					if c.meanwhile != nil {
						c.meanwhile(w)
					}
					w.heal()
					w.hide(0)
					w.wait(10 * time.Minute)
					w.expectNow("the offsets without their output", offsets, "open")
					w.heal()
					w.wait(30 * time.Second)
					w.expect("the output", output, "commit commit")
					w.expect("the offsets", offsets, "commit")
				})
			}
		}
	}
}

func TestOffsetsAtTheBrokerStopWaiting(t *testing.T) {
	end := func(w *world, isCommit bool) (*modelClient, *modelTxn) {
		p := w.client("p", 1)
		_, offsets := p.writeWithOffsets(0)
		w.hide(0, 1, 2)
		p.end(isCommit)
		w.wait(5 * time.Second)
		return p, offsets
	}
	inWorld(t, "after a limited time, which a restart does not extend", func(w *world) {
		p, offsets := end(w, true)
		w.wait(58 * time.Minute)
		w.restart()
		w.wait(time.Second)
		w.expectNow("the offsets", offsets, "open")
		x, _ := txnAsk[txn.Explanation](w.node, txn.Explain{TransactionalID: "p"})
		if !strings.HasPrefix(x.Obstacle, "t-0 lacks its marker, because the brokers do not list it") {
			w.fatalf("the obstacle is %q", x.Obstacle)
		}
		w.wait(2 * time.Minute)
		w.expectNow("the offsets", offsets, "commit")
		_, next := p.writeWithOffsets()
		p.end(true)
		w.expectNow("the next offsets", next, "commit")
	})
	inWorld(t, "after an abort", func(w *world) {
		_, offsets := end(w, false)
		w.expectNow("the offsets", offsets, "abort")
	})
	inWorld(t, "after a deletion that kcoord has seen", func(w *world) {
		var topics proxiedTopic
		topics.show(1)
		w.reopen(&notedBackend{Backend: w.store.Crash()}, Options{Topics: &topics, Catalog: topics.catalog.Load})
		_, offsets := end(w, true)
		w.expectNow("the offsets", offsets, "commit")
	})
	inWorld(t, "when a new topic has the name", func(w *world) {
		_, offsets := end(w, true)
		w.locked(func() { w.partitions[0] = modelPartition{} })
		w.wait(5 * time.Second)
		w.expectNow("the offsets", offsets, "commit")
	})
	inWorld(t, "if the missing marker belongs to an earlier commit", func(w *world) {
		p := w.client("p", 1)
		p.write(0)
		w.hide(0)
		p.end(true)
		w.wait(5 * time.Second)
		_, offsets := p.writeWithOffsets(1)
		p.end(true)
		w.expectNow("the offsets", offsets, "commit")
	})
}

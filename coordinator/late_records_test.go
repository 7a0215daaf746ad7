package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/coordinator/internal/adoption/moves"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// brokersCoordinator is a txnBroker that knows the partitions of its transaction, and writes their markers.
type brokersCoordinator struct {
	txnBroker
	partitions []int32
}

const brokersCoordinatorEpoch = 3

func (b *brokersCoordinator) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	resp, err := b.txnBroker.Send(ctx, node, req)
	if described, is := resp.(*kmsg.DescribeTransactionsResponse); is && len(described.TransactionStates) == 1 {
		b.set(func() {
			described.TransactionStates[0].Topics = []kmsg.DescribeTransactionsResponseTransactionStateTopic{{Topic: "t", Partitions: slices.Clone(b.partitions)}}
		})
	}
	return resp, err
}

// delayedWrite is a Produce that kcoord has let through, and that has not reached its partition.
type delayedWrite struct {
	partition int32
	by        txn.Producer
	of        *modelTxn
	end       func(isLost bool) // nil: kcoord no longer waits for the response
}

// lateWorld is a world with the only producer of the id "x". The id starts at the broker.
type lateWorld struct {
	*world
	coordinator brokersCoordinator
	version     int16 // of the producer's transactions

	me      txn.Producer
	open    *modelTxn
	added   []int32
	delayed []*delayedWrite
	// overtaken has the producers and partitions of the records that were written after their transaction's marker.
	overtaken    []delayedWrite
	mayLoseEpoch bool // a late record was written, or kcoord may not look for one
}

func newLateWorld(w *world, version int16) *lateWorld {
	l := &lateWorld{world: w, version: version}
	l.coordinator.producer, l.coordinator.state, l.coordinator.verifies = brokersProducer, "Empty", "false"
	l.crash(false)
	l.start()
	return l
}

func (w *lateWorld) crash(isElection bool) {
	for _, d := range w.delayed {
		d.end = nil
	}
	sender := func() (cluster.Sender, func()) { return &w.coordinator, func() {} }
	w.reopen(&notedBackend{Backend: w.store.Crash()}, Options{Failover: isElection, Cluster: sender})
}

func (w *lateWorld) isAtBroker() bool {
	a, err := w.node.Owner(context.Background(), ownership.Question{Name: entity.Name{Kind: entity.Txn, ID: "x"}})
	if err != nil {
		w.fatalf("%v", err)
	}
	return a.Owner == ownership.Broker
}

func (w *lateWorld) pass(action txn.Action, topics *txn.Topics) txn.Passage {
	r := txn.Pass{TransactionalID: "x", Producer: w.me, Action: action, Version: w.version, Topics: topics, ReportsEnd: action == txn.ActWrite}
	passage, _ := txnAsk[txn.Passage](w.node, r)
	return passage
}

// start gives the producer a new epoch. No transaction is open.
func (w *lateWorld) start() {
	w.me = txn.Producer{ID: -1, Epoch: -1}
	if w.isAtBroker() {
		w.pass(txn.ActInit, nil)
		w.coordinator.set(func() { w.coordinator.producer.Epoch++; w.me = w.coordinator.producer })
		return
	}
	resp, _ := initialise(w.node, "x")
	if resp.ErrorCode != 0 {
		w.fatalf("InitProducerId gets code %d", resp.ErrorCode)
	}
	w.me = txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}
}

func (w *lateWorld) add(partition int32) int16 {
	if w.isAtBroker() {
		passage := w.pass(txn.ActAddPartitions, new(partitionOfT(partition)))
		if !passage.IsAnswered {
			w.coordinator.set(func() {
				w.coordinator.state, w.coordinator.partitions = "Ongoing", append(w.coordinator.partitions, partition)
			})
		}
		return passage.Code
	}
	resp, _ := txnAsk[*kmsg.AddPartitionsToTxnResponseTransaction](w.node, txn.AddPartitions{
		AddPartitionsToTxnRequestTransaction: &kmsg.AddPartitionsToTxnRequestTransaction{
			TransactionalID: "x", ProducerID: int64(w.me.ID), ProducerEpoch: int16(w.me.Epoch),
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{partition}}},
		},
	})
	return resp.Topics[0].Partitions[0].ErrorCode
}

// send lets a record pass kcoord. It returns nil if the producer had to start again.
func (w *lateWorld) send(partition int32) *delayedWrite {
	if !slices.Contains(w.added, partition) {
		if code := w.add(partition); code != 0 {
			if !w.mayLoseEpoch || code == kerr.ConcurrentTransactions.Code {
				w.fatalf("the healthy producer %v gets code %d", w.me, code)
			}
			w.end(false)
			w.start()
			return nil
		}
		if slices.ContainsFunc(w.overtaken, func(d delayedWrite) bool { return d.by == w.me && d.partition == partition }) {
			w.fatalf("%v may use the sequence number of its late record again", w.me)
		}
		// Like Kafka, kcoord cannot keep an earlier record of version 1 out from now on.
		w.delayed = slices.DeleteFunc(w.delayed, func(d *delayedWrite) bool { return w.version < 2 && d.by.ID == w.me.ID && d.partition == partition })
		w.added = append(w.added, partition)
	}
	if w.open == nil {
		w.open = &modelTxn{id: "x"}
		w.all = append(w.all, w.open)
	}
	end, isCounted := txn.EndWrite{TransactionalID: "x", Producer: w.me, IsPassed: w.isAtBroker()}, false
	if end.IsPassed {
		isCounted = w.pass(txn.ActWrite, new(partitionOfT(partition))).Counted
	} else {
		verdict, _ := txnAsk[txn.WriteVerdict](w.node, txn.BeginWrite{TransactionalID: "x", Producer: w.me, Topics: partitionOfT(partition)})
		isCounted = verdict.Counted
	}
	if !isCounted && w.mayLoseEpoch { // a start has fenced the producer
		w.end(false)
		w.start()
		return nil
	} else if !isCounted {
		w.fatalf("a write of %v is refused", w.me)
	}
	d := &delayedWrite{partition: partition, by: w.me, of: w.open, end: func(isLost bool) {
		end.Unanswered = isLost
		txnAsk[txn.Result](w.node, end)
	}}
	w.delayed = append(w.delayed, d)
	return d
}

func (w *lateWorld) arrive(d *delayedWrite) {
	w.delayed = slices.DeleteFunc(w.delayed, func(other *delayedWrite) bool { return other == d })
	w.locked(func() {
		r := w.produce(d.partition, d.by, time.Now())
		if r == nil {
			return
		}
		d.of.records = append(d.of.records, r)
		if d.of != w.open {
			w.overtaken, w.mayLoseEpoch = append(w.overtaken, *d), true
		}
	})
	if d.end != nil {
		d.end(false)
	}
}

func (d *delayedWrite) lose() {
	if d.end != nil {
		d.end(true)
		d.end = nil
	}
}

// end ends the open transaction, and waits for its markers. The producer commits only if all of its records have arrived.
func (w *lateWorld) end(commit bool) {
	if w.open == nil || commit && slices.ContainsFunc(w.delayed, func(d *delayedWrite) bool { return d.of == w.open }) {
		return
	}
	code := int16(0)
	if w.isAtBroker() {
		code = w.endAtBroker(commit)
	} else {
		req := &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: int64(w.me.ID), ProducerEpoch: int16(w.me.Epoch), Commit: commit}
		resp, _ := txnAsk[*kmsg.EndTxnResponse](w.node, txn.End{EndTxnRequest: req, TransactionVersion: w.version})
		if code = resp.ErrorCode; code == 0 && w.version == 2 {
			w.me.Epoch++
		}
	}
	for _, d := range w.delayed {
		d.lose()
	}
	w.open.isCommitted, w.open, w.added = commit && code == 0, nil, nil
	w.wait(5 * time.Millisecond)
	if code != 0 && !w.mayLoseEpoch {
		w.fatalf("the EndTxn of the healthy producer %v gets code %d", w.me, code)
	} else if code != 0 {
		w.start()
	}
}

func (w *lateWorld) endAtBroker(commit bool) int16 {
	if passage := w.pass(map[bool]txn.Action{true: txn.ActCommit, false: txn.ActAbort}[commit], nil); passage.IsAnswered {
		w.fatalf("kcoord answers the EndTxn with code %d", passage.Code)
	}
	if w.version == 2 {
		w.me.Epoch++
	}
	m := kmsg.WriteTxnMarkersRequestMarker{ProducerID: int64(w.me.ID), ProducerEpoch: int16(w.me.Epoch), Committed: commit, CoordinatorEpoch: brokersCoordinatorEpoch}
	for _, partition := range w.added {
		code := int16(0)
		w.locked(func() { code = w.mark(partition, m) })
		if code != 0 {
			w.fatalf("the broker's own marker gets code %d", code)
		}
	}
	w.coordinator.set(func() {
		w.coordinator.state, w.coordinator.partitions, w.coordinator.producer = "CompleteAbort", nil, w.me
	})
	return 0
}

// move ends the transaction, and moves the id to the other owner.
func (w *lateWorld) move() {
	w.end(false)
	move, last := giveBackTxnsNow, MoveReport{}
	if w.isAtBroker() {
		move = takeTxnsNow
	}
	if err := w.node.Move(context.Background(), []string{"x"}, move, func(r MoveReport) { last = r }); err != nil || last.Status != moves.Moved {
		w.fatalf("the move ends with %+v, %v", last, err)
	}
	w.start()
}

// checkOutcomes lets all records arrive. None may stay open, and exactly those of committed transactions are committed.
func (w *lateWorld) checkOutcomes() {
	w.end(false)
	for len(w.delayed) > 0 {
		w.arrive(w.delayed[0])
	}
	w.wait(5 * time.Second)
	for i, x := range w.all {
		want := map[bool]string{true: "commit", false: "abort"}[x.isCommitted]
		if got := strings.Fields(w.outcomes(x)); slices.ContainsFunc(got, func(outcome string) bool { return outcome != want }) {
			w.fatalf("the records of transaction %d are %v, want %s", i, got, want)
		}
	}
}

// TestLateRecords delays writes across aborts, commits, restarts, elections and moves.
func TestLateRecords(t *testing.T) {
	folder := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			base := newWorld(t.Fatalf, folder)
			defer base.close()
			level := rapid.Int16Range(0, 2).Draw(t, "transaction.version")
			if level == 0 {
				base.setVersion("3.9")
			}
			w := newLateWorld(base, max(level, 1))
			if rapid.Bool().Draw(t, "starts at kcoord") {
				w.move()
			}
			if rapid.IntRange(0, 3).Draw(t, "a right is missing") == 3 {
				w.locked(func() { w.partitions[0].isHidden, w.mayLoseEpoch = true, true })
			}
			send := func(t *rapid.T) *delayedWrite { return w.send(rapid.Int32Range(0, 1).Draw(t, "partition")) }
			some := func(t *rapid.T, f func(*delayedWrite)) {
				if len(w.delayed) > 0 {
					f(w.delayed[rapid.IntRange(0, len(w.delayed)-1).Draw(t, "record")])
				}
			}
			t.Repeat(map[string]func(*rapid.T){
				"write": func(t *rapid.T) {
					if d := send(t); d != nil {
						w.arrive(d)
					}
				},
				"send":           func(t *rapid.T) { send(t) },
				"send and abort": func(t *rapid.T) { send(t); w.end(false) },
				"arrive":         func(t *rapid.T) { some(t, w.arrive) },
				"lose":           func(t *rapid.T) { some(t, (*delayedWrite).lose) },
				"commit":         func(*rapid.T) { w.end(true) },
				"abort":          func(*rapid.T) { w.end(false) },
				"new epoch":      func(*rapid.T) { w.end(false); w.start() },
				"restart":        func(*rapid.T) { w.crash(false) },
				"elect":          func(*rapid.T) { w.crash(true) },
				"move":           func(*rapid.T) { w.move() },
				"wait":           func(*rapid.T) { w.wait(2 * time.Second) },
			})
			w.checkOutcomes()
		})
	})
}

func TestTransactionWithoutFaultAsksNoPartition(t *testing.T) {
	for _, owner := range []string{"the broker", "kcoord"} {
		inWorld(t, fmt.Sprint("an id of ", owner), func(base *world) {
			w := newLateWorld(base, 1)
			if owner == "kcoord" {
				w.move()
			}
			before := w.surveys.Load()
			for _, commit := range []bool{false, true, false, false} {
				w.arrive(w.send(0))
				w.end(commit)
			}
			w.checkOutcomes()
			if w.surveys.Load() != before {
				w.fatalf("%d surveys", w.surveys.Load()-before)
			}
		})
	}
}

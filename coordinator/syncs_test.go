package coordinator

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/pebblelog"
)

// TestSyncsOfTransaction counts the commits of the log. In a quorum, each is one raft entry, which each node syncs once.
func TestSyncsOfTransaction(t *testing.T) {
	const transactions, want = 10, 3
	for _, version := range []int16{1, 2} {
		for _, isQuorum := range []bool{false, true} {
			t.Run(fmt.Sprintf("version %d, quorum %t", version, isQuorum), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					backend, syncs := countedBackend(t, isQuorum)
					c := &fakeCluster{}
					n, err := Open(Options{
						Backend: backend, Shards: 2, TxnShards: 2, Log: zerolog.Nop(), ProducerIDs: c, Brokers: c, History: HistoryConfig{Enabled: true},
						Group: group.Config{Retention: time.Hour, RetentionCheckInterval: time.Hour, LegacyTxnCommit: group.AllowLegacy},
						Txn:   txn.Config{MaxTimeout: time.Hour, AbortInterval: time.Second, Expiration: time.Hour, RemoveInterval: time.Hour, TransactionVersion: 2},
					})
					noError(t, err)
					defer n.Close()
					p := newLoopProducer(t, n, version)
					p.commit()
					before, began := syncs(), time.Now()
					for range transactions {
						p.commit()
					}
					if got := syncs() - before; got != want*transactions {
						t.Errorf("%d transactions took %d syncs, want %d for each", transactions, got, want)
					}
					if got := stableOffset(t, n, "g"); got != p.offset {
						t.Errorf("the offset is %d, want %d", got, p.offset)
					}
					if waited := time.Since(began); waited > 0 {
						t.Errorf("requests have waited %v for a timer", waited)
					}
				})
			})
		}
	}
}

// countedBackend returns a backend, and a function that counts its commits so far.
func countedBackend(t *testing.T, isQuorum bool) (_ storage.Backend, syncs func() uint64) {
	b, err := pebblelog.Open("data", Index, pebblelog.Options{FS: vfs.NewMem(), Replicated: isQuorum})
	noError(t, err)
	t.Cleanup(func() { noError(t, b.Close()) })
	syncs = func() (sum uint64) {
		for _, count := range b.Stats().Flush.Counts {
			sum += count
		}
		return sum
	}
	if !isQuorum {
		return b, syncs
	}
	leader, err := b.Lead(func(sets []byte) {
		if err := b.Apply(bytes.Clone(sets), func(*pebble.Batch) error { return nil }); err != nil {
			t.Error(err)
		}
	}, func() bool { return true })
	noError(t, err)
	return leader, syncs
}

// loopProducer runs the exactly-once loop: it writes to two partitions, commits an offset of the group "g", and ends the
// transaction. It lets the node come to rest after each request, so no two requests share a sync by chance.
type loopProducer struct {
	t        *testing.T
	n        *Node
	version  int16
	producer txn.Producer
	offset   int64 // the latest one that it has sent
}

func newLoopProducer(t *testing.T, n *Node, version int16) *loopProducer {
	resp, failed := initialise(n, "loop")
	if failed || resp.ErrorCode != 0 {
		t.Fatalf("InitProducerId: %+v", resp)
	}
	return &loopProducer{t: t, n: n, version: version, producer: txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}}
}

func (p *loopProducer) commit() {
	for _, step := range p.steps() {
		step()
	}
}

// steps returns the requests of one transaction.
func (p *loopProducer) steps() []func() {
	if p.version == 1 {
		return []func(){p.addPartitions, p.verifyWrite, p.addOffsets, p.sendOffset, p.end}
	}
	return []func(){p.addPartitions, p.sendOffset, p.end}
}

func (p *loopProducer) ask(req txn.Request) txn.Response {
	resp, failed := txnAsk[txn.Response](p.n, req)
	if failed {
		p.t.Fatalf("%T has failed", req)
	}
	return resp
}

func (p *loopProducer) check(request string, code int16) {
	if code != 0 {
		p.t.Fatalf("%s: code %d", request, code)
	}
	synctest.Wait()
}

func (p *loopProducer) addPartitions() {
	resp := p.ask(txn.AddPartitions{Broker: p.version == 2, AddPartitionsToTxnRequestTransaction: &kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: "loop", ProducerID: int64(p.producer.ID), ProducerEpoch: int16(p.producer.Epoch),
		Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{{Topic: "t", Partitions: []int32{0, 1}}},
	}})
	p.check("AddPartitionsToTxn", resp.(*kmsg.AddPartitionsToTxnResponseTransaction).Topics[0].Partitions[0].ErrorCode)
}

func (p *loopProducer) verifyWrite() {
	verdict := p.ask(txn.BeginWrite{TransactionalID: "loop", Producer: p.producer, Topics: txn.Topics{{Name: "t", Partitions: []int32{0, 1}}}}).(txn.WriteVerdict)
	if len(verdict.Missing) > 0 {
		p.t.Fatalf("the transaction lacks %v", verdict.Missing)
	}
	p.ask(txn.EndWrite{TransactionalID: "loop", Producer: p.producer})
	p.check("Produce", verdict.Code)
}

func (p *loopProducer) addOffsets() {
	req := &kmsg.AddOffsetsToTxnRequest{TransactionalID: "loop", ProducerID: int64(p.producer.ID), ProducerEpoch: int16(p.producer.Epoch), Group: "g"}
	p.check("AddOffsetsToTxn", p.ask(txn.AddOffsets{AddOffsetsToTxnRequest: req}).(*kmsg.AddOffsetsToTxnResponse).ErrorCode)
}

func (p *loopProducer) sendOffset() {
	p.offset++
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = "loop", "g", int64(p.producer.ID), int16(p.producer.Epoch)
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: p.offset, LeaderEpoch: -1}}}}
	resp, err := wait.Reply(context.Background(), func(reply func(group.TxnCommitted, error)) {
		p.n.CommitInTxn(TxnCommit{TxnCommit: group.TxnCommit{TxnOffsetCommitRequest: req, HasMember: true}, Implicit: p.version == 2}, reply)
	})
	noError(p.t, err)
	p.check("TxnOffsetCommit", firstCode(resp))
}

func (p *loopProducer) end() {
	req := &kmsg.EndTxnRequest{TransactionalID: "loop", ProducerID: int64(p.producer.ID), ProducerEpoch: int16(p.producer.Epoch), Commit: true}
	resp := p.ask(txn.End{EndTxnRequest: req, TransactionVersion: p.version}).(*kmsg.EndTxnResponse)
	p.check("EndTxn", resp.ErrorCode)
	if p.version == 2 {
		p.producer = txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}
	}
}

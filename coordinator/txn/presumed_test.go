package txn_test

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/shard/shardtest"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/metadataversion"
)

// presumer is one producer that knows which shards of groups it has added.
type presumer struct {
	t        rapid.TB
	h        *harness
	version  int16
	me       txn.Producer
	requests int
	markers  txn.SendMarkers // the latest effect

	added    map[int32]bool // nil: no transaction is open
	previous map[int32]bool // the shards of the previous commit, unless a crash has followed it
	presumed map[int32]bool // previous, as it was when the open transaction began
}

func newPresumer(t rapid.TB, version int16, v metadataversion.RecordVersions) *presumer {
	p := &presumer{t: t, version: version}
	cfg := txn.Config{MaxTimeout: time.Hour, AbortInterval: time.Hour, Expiration: time.Hour, RemoveInterval: time.Hour, TransactionVersion: version}
	p.h = shardtest.New(shardtest.Options[txn.Request, state.Record, txn.Response, txn.Effect]{
		Index: state.Index, Codec: &state.Codec{Versions: v},
		New: func() machine.Machine[txn.Request, state.Record, txn.Response, txn.Effect] {
			return checked{Dumper: txn.New(cfg)}
		},
	})
	p.h.Effect = func(e txn.Effect) {
		switch e := e.(type) {
		case txn.SendMarkers:
			p.markers = e
		case txn.Look: // after a crash and an abort, kcoord checks the partitions for late records
			p.ask(txn.Looked{Look: e, Clean: e.Topics})
		}
	}
	resp := p.ask(txn.Init{Fresh: new(txn.ProducerID(1000)), InitProducerIDRequest: &kmsg.InitProducerIDRequest{
		TransactionalID: new("x"), TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1,
	}}).(*kmsg.InitProducerIDResponse)
	p.me = txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}
	return p
}

func (p *presumer) ask(req txn.Request) txn.Response {
	p.requests++
	name := fmt.Sprint(p.requests)
	p.h.Ask(name, req)
	p.h.Sync()
	return p.h.Replies[name].Resp
}

func (p *presumer) send(topics ...kmsg.AddPartitionsToTxnRequestTransactionTopic) (code int16) {
	return p.ask(txn.AddPartitions{Broker: p.version == 2, AddPartitionsToTxnRequestTransaction: &kmsg.AddPartitionsToTxnRequestTransaction{
		TransactionalID: "x", ProducerID: int64(p.me.ID), ProducerEpoch: int16(p.me.Epoch), Topics: topics,
	}}).(*kmsg.AddPartitionsToTxnResponseTransaction).Topics[0].Partitions[0].ErrorCode
}

func (p *presumer) add(topic string, partition int32) {
	added := kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: topic, Partitions: []int32{partition}}
	code := p.send(added)
	if code == kerr.ConcurrentTransactions.Code { // it has waited for a Look
		code = p.send(added)
	}
	if code != 0 {
		p.t.Fatalf("adding %s-%d: code %d", topic, partition, code)
	}
	if p.added == nil {
		p.added, p.presumed = map[int32]bool{}, p.previous
	}
	if topic == txn.OffsetsTopic {
		p.added[partition] = true
	}
}

func (p *presumer) end(commit bool) {
	if p.added == nil {
		return
	}
	resp := p.ask(txn.End{TransactionVersion: p.version, EndTxnRequest: &kmsg.EndTxnRequest{
		TransactionalID: "x", ProducerID: int64(p.me.ID), ProducerEpoch: int16(p.me.Epoch), Commit: commit,
	}}).(*kmsg.EndTxnResponse)
	if resp.ErrorCode != 0 {
		p.t.Fatalf("EndTxn: code %d", resp.ErrorCode)
	}
	if p.version == 2 {
		p.me.Epoch = txn.Epoch(resp.ProducerEpoch)
	}
	p.expect("markers", p.markers.Topics)
	p.ask(txn.MarkersDone{TransactionalID: "x", Attempt: p.markers.Attempt})
	p.previous, p.added = p.added, nil
	if !commit {
		p.previous = nil
	}
}

func (p *presumer) crash() {
	p.h.Crash()
	p.previous = nil
	if p.added != nil {
		maps.Copy(p.added, p.presumed)
	}
}

// expect checks that topics has exactly the added shards of groups.
func (p *presumer) expect(what string, topics txn.Topics) {
	var got []int32
	for topic, partition := range topics.All() {
		if topic == txn.OffsetsTopic {
			got = append(got, partition)
		}
	}
	if want := slices.Sorted(maps.Keys(p.added)); !slices.Equal(got, want) {
		p.t.Fatalf("%s: got the shards %v, want %v", what, got, want)
	}
}

func (p *presumer) check() {
	var accepting, described txn.Topics
	for shard := range int32(3) {
		if p.ask(txn.VerifyOffsets{TransactionalID: "x", Producer: p.me, Group: "g", Partition: shard}) == (txn.Result{}) {
			accepting = append(accepting, txn.Topic{Name: txn.OffsetsTopic, Partitions: []int32{shard}})
		}
	}
	for _, t := range p.ask(txn.Describe{TransactionalID: "x"}).(*kmsg.DescribeTransactionsResponseTransactionState).Topics {
		described = append(described, txn.Topic{Name: t.Topic, Partitions: t.Partitions})
	}
	p.expect("TxnOffsetCommit", accepting)
	p.expect("Describe", described)
	p.expect("Explain", p.ask(txn.Explain{TransactionalID: "x"}).(txn.Explanation).Topics)
}

// TestOnlyAddedShardsCount checks which shards accept offsets, show in descriptions, and get markers. These must be exactly the
// added ones. A crash adds the presumed ones, and nothing else.
func TestOnlyAddedShardsCount(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		v := rapid.SampledFrom(slices.Collect(metadataversion.All())).Draw(t, "metadata.version")
		levels := metadataversion.Defaults(v)
		version := min(rapid.Int16Range(1, 2).Draw(t, "transaction version"), max(levels[metadataversion.TransactionVersion], 1))
		p := newPresumer(t, version, metadataversion.Writes(v, levels))
		t.Repeat(map[string]func(*rapid.T){
			"partition": func(t *rapid.T) { p.add("t", rapid.Int32Range(0, 1).Draw(t, "partition")) },
			"group":     func(t *rapid.T) { p.add(txn.OffsetsTopic, rapid.Int32Range(0, 2).Draw(t, "shard")) },
			"commit":    func(*rapid.T) { p.end(true) },
			"abort":     func(*rapid.T) { p.end(false) },
			"crash":     func(*rapid.T) { p.crash() },
			"":          func(*rapid.T) { p.check() },
		})
	})
}

func TestRefusedRequestAddsNoPresumedShard(t *testing.T) {
	p := newPresumer(t, 1, metadataversion.RecordVersions{})
	p.add(txn.OffsetsTopic, 0)
	p.end(true)
	p.add("t", 0)
	tooMany := make([]int32, machine.MaxBatch/4)
	for i := range tooMany {
		tooMany[i] = int32(i)
	}
	if code := p.send(kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: txn.OffsetsTopic, Partitions: tooMany}); code != kerr.UnknownServerError.Code {
		t.Fatalf("code %d", code)
	}
	p.check()
}

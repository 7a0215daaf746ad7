package upstream

import (
	"context"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/wait"
	"github.com/kcoord/kcoord/storage/memlog"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// TestUnreliableBroker runs a node against a broker whose answers are empty, partial, stale or from another cluster. The node
// crashes, and each start can have another date. No topic is really deleted. So whenever the broker has recovered, all
// acknowledged offsets must be there, and the records of all acknowledged commits must have their markers.
func TestUnreliableBroker(t *testing.T) {
	slow.LimitChecks(t)
	const year = 365 * 24 * time.Hour
	rapid.Check(t, func(t *rapid.T) {
		w := &unreliableWorld{answers: "right", offsets: map[string][]int64{}, version: rapid.Int16Range(1, 2).Draw(t, "transaction version")}
		date := 20 * year
		for life := range 4 {
			clockError := rapid.SampledFrom([]time.Duration{0, 0, time.Minute, -time.Hour, year, -year}).Draw(t, "clock error")
			rapid.SyncTest(t, func(t *rapid.T) { // each bubble's clock begins in the year 2000
				time.Sleep(date + clockError)
				began := time.Now()
				crash := w.start(t)
				defer crash()
				for range 12 {
					w.step()
				}
				if life == 3 {
					w.recoverAndCheck()
				}
				date += time.Since(began)
			})
		}
	})
}

var (
	inputTopic   = Topic{"input", id(2), 1}
	outputTopic  = Topic{"output", id(3), 2}
	offsetsTopic = Topic{txn.OffsetsTopic, id(4), 1}

	listedTopics = map[string][]Topic{
		"right":            {offsetsTopic, inputTopic, outputTopic},
		"empty":            nil,
		"only internal":    {offsetsTopic},
		"no input":         {offsetsTopic, outputTopic},
		"no output":        {offsetsTopic, inputTopic},
		"earlier id":       {offsetsTopic, {"input", id(1), 1}, outputTopic},
		"fewer partitions": {offsetsTopic, inputTopic, {"output", id(3), 1}},
		"other cluster":    {offsetsTopic, {"input", id(7), 1}, {"output", id(8), 2}},
	}
)

// unreliableWorld has a consumer in the group "plain", and a producer that commits for the group "copy". The producer writes to
// partition 1 of the output.
type unreliableWorld struct {
	t      *rapid.T
	broker *broker
	topics *Topics
	node   *coordinator.Node

	store   *memlog.Backend
	epoch   int32
	answers string // a key of listedTopics

	lastOffset int64
	offsets    map[string][]int64 // the offsets that a group may have

	version  int16
	producer *txn.Producer // nil after an error
	open     *modelTxn
	txns     []*modelTxn // the broker's lock guards them
}

type modelTxn struct {
	producer    txn.Producer
	timestamp   time.Time
	offset      int64
	isCommitted bool
	marker      string
	// wasReplaced means that the input had another id during the transaction. As in Kafka, that deletes pending offsets.
	wasReplaced bool
}

func (w *unreliableWorld) start(t *rapid.T) (crash func()) {
	w.t, w.broker, w.epoch = t, newBroker(), w.epoch+1
	w.broker.nextID, w.broker.markers, w.broker.mark = int64(w.epoch)*10_000, 1, w.mark
	w.broker.nodes = []int32{0} // the leader of all partitions
	w.describeProducers()
	w.answer(w.answers)
	store := memlog.New(coordinator.Index)
	if w.store != nil {
		store.Close()
		store = w.store.Durable()
	}
	opened := make(chan struct{})
	up := Open(Options{
		Addr: "broker:9092", // a broker without an address is inside the process, so its connections are not checked
		Dial: w.broker.dial,
		CheckCluster: func(cluster string) error {
			if cluster != "c" {
				return ErrOtherCluster
			}
			return nil
		},
		OnDeleted: func(topics map[string][16]byte) error {
			<-opened
			_, err := w.node.DeleteTopicOffsets(topics)
			return err
		},
	})
	markers, ids := up.Markers(), up.ProducerIDs(false)
	const week = 7 * 24 * time.Hour
	node, err := coordinator.Open(coordinator.Options{
		Backend: store, Shards: 2, TxnShards: 1, Topics: up.Topics(), Catalog: up.Topics().Catalog, Brokers: markers, ProducerIDs: ids,
		CoordinatorEpoch: 1000 * w.epoch, PreviousEpoch: 1000*w.epoch - 1,
		Group:   group.Config{Retention: week, RetentionCheckInterval: 10 * time.Second, LegacyTxnCommit: group.AllowLegacy},
		Txn:     txn.Config{MaxTimeout: time.Hour, AbortInterval: 10 * time.Second, Expiration: week, RemoveInterval: 10 * time.Second, TransactionVersion: 2},
		History: coordinator.HistoryConfig{Enabled: true, Retention: 4 * week, MaxBytes: 1 << 20, SampleInterval: time.Minute},
	})
	if err != nil {
		t.Fatal(err)
	}
	w.node, w.topics = node, up.Topics()
	close(opened)
	synctest.Wait()
	return func() {
		w.store = store.Crash()
		w.store.Close()
		node.Close()
		store.Close()
		markers.Close()
		ids.Close()
		up.Close()
		w.broker.hangUp()
	}
}

func (w *unreliableWorld) step() {
	switch rapid.SampledFrom([]string{"transaction", "answers", "transaction", "wait", "commit", "answers", "recover"}).Draw(w.t, "step") {
	case "commit":
		w.commit()
	case "transaction":
		if w.open == nil {
			w.begin()
		} else {
			w.end(rapid.IntRange(0, 3).Draw(w.t, "abort if 3") < 3)
		}
	case "answers":
		w.answer(rapid.SampledFrom(slices.Sorted(maps.Keys(listedTopics))).Draw(w.t, "answers"))
	case "wait":
		time.Sleep(rapid.SampledFrom([]time.Duration{8 * time.Second, 1500 * time.Millisecond, 90 * time.Second}).Draw(w.t, "time"))
	case "recover":
		w.recoverAndCheck()
	}
	if w.open != nil && w.answers == "earlier id" {
		w.open.wasReplaced = true
	}
	synctest.Wait()
}

func (w *unreliableWorld) answer(answers string) {
	cluster := "c"
	if answers == "other cluster" {
		cluster = "other"
	}
	restarts := cluster != w.broker.cluster || rapid.Bool().Draw(w.t, "broker restarts")
	w.answers = answers
	w.broker.with(func() {
		w.broker.cluster = cluster
		clear(w.broker.topics)
		for _, topic := range listedTopics[answers] {
			w.broker.topics[topic.Name] = topic
		}
	})
	if restarts {
		w.broker.hangUp()
	}
}

// mark runs with the broker's lock.
func (w *unreliableWorld) mark(m kmsg.WriteTxnMarkersRequestMarker, topic string, partition int32) int16 {
	if partition >= w.broker.topics[topic].Partitions {
		return kerr.UnknownTopicOrPartition.Code
	}
	for _, x := range w.txns {
		if w.broker.cluster != "c" || x.marker != "" || int64(x.producer.ID) != m.ProducerID {
			continue
		}
		if m.ProducerEpoch < int16(x.producer.Epoch) {
			return kerr.InvalidProducerEpoch.Code
		}
		x.marker = map[bool]string{true: "commit", false: "abort"}[m.Committed]
	}
	w.describeProducers()
	return 0
}

// describeProducers sets the broker's answer to DescribeProducers.
func (w *unreliableWorld) describeProducers() {
	type producer = kmsg.DescribeProducersResponseTopicPartitionActiveProducer
	open := map[txn.ProducerID]producer{}
	for _, x := range w.txns {
		if x.marker == "" {
			open[x.producer.ID] = producer{ProducerID: int64(x.producer.ID), ProducerEpoch: int32(x.producer.Epoch), LastTimestamp: x.timestamp.UnixMilli(), CoordinatorEpoch: -1}
		}
	}
	w.broker.producers = map[string][]producer{"output-1": slices.Collect(maps.Values(open))}
}

// reply returns false after an error. Nothing was written then, because the log never fails.
func reply[T, Req, Resp any](send func(Req, func(Resp, error)), req Req) (T, bool) {
	resp, err := wait.Reply(context.Background(), func(reply func(Resp, error)) { send(req, reply) })
	typed, _ := any(resp).(T)
	return typed, err == nil
}

func (w *unreliableWorld) commit() {
	if w.topics.ID("input") != inputTopic.ID {
		return
	}
	w.lastOffset++
	resp, ok := reply[*kmsg.OffsetCommitResponse](w.node.Group, group.Request(group.Commit{OffsetCommitRequest: &kmsg.OffsetCommitRequest{
		Version: 10, Group: "plain", Generation: -1, RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{{
			Topic: "input", TopicID: inputTopic.ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: w.lastOffset}},
		}},
	}}))
	if ok && resp.Topics[0].Partitions[0].ErrorCode == 0 {
		w.offsets["plain"] = []int64{w.lastOffset}
	}
}

// begin writes a record and an offset in a new transaction. That needs a working broker.
func (w *unreliableWorld) begin() {
	if w.answers != "right" {
		w.answer("right")
		time.Sleep(2500 * time.Millisecond)
	}
	if w.producer == nil {
		resp, ok := reply[*kmsg.InitProducerIDResponse](w.node.Txn, txn.Request(txn.Init{InitProducerIDRequest: &kmsg.InitProducerIDRequest{
			TransactionalID: new("p"), TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1,
		}}))
		if !ok || resp.ErrorCode != 0 {
			return
		}
		w.producer = &txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}
	}
	p := *w.producer
	w.producer = nil
	added, ok := reply[*kmsg.AddPartitionsToTxnResponseTransaction](w.node.Txn, txn.Request(txn.AddPartitions{
		Broker: w.version == 2,
		AddPartitionsToTxnRequestTransaction: &kmsg.AddPartitionsToTxnRequestTransaction{
			TransactionalID: "p", ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch),
			Topics: []kmsg.AddPartitionsToTxnRequestTransactionTopic{
				{Topic: "output", Partitions: []int32{1}}, {Topic: txn.OffsetsTopic, Partitions: []int32{int32(coordinator.ShardOf("copy", 2))}},
			},
		},
	}))
	if !ok || added.Topics[0].Partitions[0].ErrorCode != 0 {
		return
	}
	w.lastOffset++
	clockError := rapid.SampledFrom([]time.Duration{15 * time.Second, 0, time.Hour, -time.Hour}).Draw(w.t, "producer's clock error")
	x := &modelTxn{producer: p, offset: w.lastOffset, timestamp: time.Now().Add(clockError)}
	w.broker.with(func() {
		w.txns = append(w.txns, x)
		w.describeProducers()
	})
	sent, ok := reply[group.TxnCommitted](w.node.CommitInTxn, coordinator.TxnCommit{TxnCommit: group.TxnCommit{TxnOffsetCommitRequest: &kmsg.TxnOffsetCommitRequest{
		Version: 6, TransactionalID: "p", Group: "copy", Generation: -1, ProducerID: int64(p.ID), ProducerEpoch: int16(p.Epoch),
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: "input", TopicID: inputTopic.ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: x.offset}},
		}},
	}}})
	if ok && sent.Topics[0].Partitions[0].ErrorCode == 0 {
		w.open = x
	}
}

func (w *unreliableWorld) end(isCommit bool) {
	x := w.open
	w.open = nil
	resp, ok := reply[*kmsg.EndTxnResponse](w.node.Txn, txn.Request(txn.End{TransactionVersion: w.version, EndTxnRequest: &kmsg.EndTxnRequest{
		TransactionalID: "p", ProducerID: int64(x.producer.ID), ProducerEpoch: int16(x.producer.Epoch), Commit: isCommit,
	}}))
	if !ok || resp.ErrorCode != 0 {
		return
	}
	w.producer, x.isCommitted = &x.producer, isCommit
	if w.version == 2 {
		w.producer = &txn.Producer{ID: txn.ProducerID(resp.ProducerID), Epoch: txn.Epoch(resp.ProducerEpoch)}
	}
	switch {
	case !isCommit:
	case !x.wasReplaced:
		w.offsets["copy"] = []int64{x.offset}
	case w.offsets["copy"] != nil:
		w.offsets["copy"] = append(w.offsets["copy"], x.offset)
	}
}

func (w *unreliableWorld) recoverAndCheck() {
	w.answer("right")
	w.checkOffset("plain") // the very first answer must be right
	time.Sleep(40 * time.Second)
	w.checkOffset("copy")
	w.broker.with(func() {
		for _, x := range w.txns {
			if x.isCommitted != (x.marker == "commit") {
				w.t.Errorf("transaction %d: its commit was acknowledged: %t; its marker: %q", x.offset, x.isCommitted, x.marker)
			}
		}
	})
}

func (w *unreliableWorld) checkOffset(id string) {
	if w.offsets[id] == nil {
		return
	}
	for range 30 {
		resp, ok := reply[*kmsg.OffsetFetchResponseGroup](w.node.Group, group.Request(group.Fetch{OffsetFetchRequestGroup: &kmsg.OffsetFetchRequestGroup{
			Group: id, MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "input", TopicID: w.topics.ID("input"), Partitions: []int32{0}}},
		}}))
		if ok {
			if got := resp.Topics[0].Partitions[0].Offset; !slices.Contains(w.offsets[id], got) {
				w.t.Fatalf("group %s has the offset %d, want %v", id, got, w.offsets[id])
			}
			return
		}
		time.Sleep(time.Second)
	}
	w.t.Fatalf("group %s gets no offset", id)
}

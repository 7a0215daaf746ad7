package kafka

import (
	"context"
	"encoding/binary"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/firstbatch"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
)

func asKafka(o *Options, _ *coordinator.Options) { o.Embedded = false }

// withLength sets the length of a record batch.
func withLength(batch []byte) []byte {
	binary.BigEndian.PutUint32(batch[8:], uint32(len(batch)-12))
	return batch
}

// newProducer returns a client with a producer for transactional id x, a topic "t", and a broker.
func newProducer(t *testing.T) (c *client, topic [16]byte, x string, p *kmsg.InitProducerIDResponse, b *broker) {
	s := newNodeServer(t, asKafka)
	topic, c, x = s.topic("t"), s.client(), "x"
	p = begin(c, x)
	return c, topic, x, p, s.fakeBroker(t)
}

// TestProduceWithTwoProducers checks that records of two producers in one request are refused.
func TestProduceWithTwoProducers(t *testing.T) {
	c, id, x, p, b := newProducer(t)
	other := begin(c, "y")
	for _, v := range []int16{3, 9, 12, 13} {
		req := produce(&x, records(p, true), to("t", id, 0, 1, 77), to("nowhere", [16]byte{9}, 0))
		req.Topics[0].Partitions[1].Records = records(other, true)
		n := 0
		for _, at := range do[*kmsg.ProduceResponse](c, v, req).Topics {
			for _, q := range at.Partitions {
				n++
				if q.ErrorCode != 49 || v >= 8 && q.ErrorMessage == nil {
					t.Errorf("v%d: %+v", v, q)
				}
			}
		}
		if n != 4 {
			t.Errorf("v%d: %d partitions are answered", v, n)
		}
	}
	if got, _ := b.last(); got != nil {
		t.Errorf("the broker got %+v", got)
	}
	if d := describe(c, x); d.State != "Empty" {
		t.Errorf("%+v", d)
	}
}

// TestProduceToAnUnknownPartition checks that records for partitions which kcoord does not know are refused. If the
// broker already had such a partition and wrote the records, their transaction would stay open there forever.
func TestProduceToAnUnknownPartition(t *testing.T) {
	c, id, x, p, b := newProducer(t)
	for _, v := range []int16{11, 12, 13} {
		if v < 12 {
			do[*kmsg.AddPartitionsToTxnResponse](c, 3, addOf(p, x, kmsg.AddPartitionsToTxnRequestTopic{Topic: "t", Partitions: []int32{0}}))
		}
		req := produce(&x, records(p, true), to("t", id, 0, 77))
		// Partition 77 is refused before kcoord checks that all records have the same producer.
		req.Topics[0].Partitions[1].Records = records(begin(c, "y"), true)
		codes := map[int32]int16{}
		for _, topic := range do[*kmsg.ProduceResponse](c, v, req).Topics {
			for _, at := range topic.Partitions {
				codes[at.Partition] = at.ErrorCode
			}
		}
		if codes[77] != kerr.UnknownTopicOrPartition.Code {
			t.Errorf("v%d: the answer has %v", v, codes)
		}
		if got, _ := b.last(); got == nil || len(got.Topics[0].Partitions) != 1 || got.Topics[0].Partitions[0].Partition != 0 {
			t.Errorf("v%d: the broker got %+v", v, got)
		}
	}
}

// TestPartlyRefusedProduceWithoutAcks checks that a partly refused request without a response closes the connection.
// The broker gets the rest.
func TestPartlyRefusedProduceWithoutAcks(t *testing.T) {
	c, id, x, p, b := newProducer(t)
	do[*kmsg.AddPartitionsToTxnResponse](c, 3, addOf(p, x, kmsg.AddPartitionsToTxnRequestTopic{Topic: "t", Partitions: []int32{0}}))
	req := produce(&x, records(p, true), to("t", id, 0, 1))
	req.Acks = 0
	c.send(11, req)
	c.closed()
	b.hangUp() // now the broker has read everything
	if got, _ := b.last(); got == nil || len(got.Topics[0].Partitions) != 1 || got.Topics[0].Partitions[0].Partition != 0 {
		t.Errorf("the broker got %+v", got)
	}
}

// TestProduceInvalidRecords checks that invalid records are forwarded, so that the broker refuses them.
func TestProduceInvalidRecords(t *testing.T) {
	c, id, x, p, b := newProducer(t)
	two := slices.Concat(withLength(records(p, true)), withLength(records(p, true)))
	nobody := withLength(records(&kmsg.InitProducerIDResponse{ProducerID: -1, ProducerEpoch: -1}, true))
	for _, recs := range [][]byte{two, nobody} {
		for _, v := range []int16{11, 12} {
			do[*kmsg.ProduceResponse](c, v, produce(&x, recs, to("t", id, 0)))
			if got, _ := b.last(); got == nil || !slices.Equal(got.Topics[0].Partitions[0].Records, recs) {
				t.Fatalf("v%d: the broker got %+v", v, got)
			}
		}
	}
	if d := describe(c, x); d.State != "Empty" {
		t.Errorf("%+v", d)
	}
	// Like the broker, kcoord ignores an incomplete batch after a complete one.
	half := slices.Concat(withLength(records(p, true)), withLength(records(p, true))[:60])
	if got := do[*kmsg.ProduceResponse](c, 11, produce(&x, half, to("t", id, 0))); got.Topics[0].Partitions[0].ErrorCode != 120 {
		t.Errorf("%+v", got)
	}
}

// TestProduceToAPartitionTwice has records for the same partition twice in one request. Only the last ones count.
func TestProduceToAPartitionTwice(t *testing.T) {
	c, id, x, p, b := newProducer(t)
	for _, plainLast := range []bool{false, true} {
		for _, v := range []int16{9, 13} {
			req := produce(&x, records(p, true), to("t", id, 0), to("t", id, 1, 0), to("", [16]byte{9}, 0, 0))
			last := &req.Topics[1].Partitions[1]
			if v < 13 {
				req.Topics = req.Topics[:2]
			}
			last.Records = records(p, !plainLast)
			if plainLast {
				req.Topics[0].Partitions[0].Records = records(begin(c, "y"), true) // records of another producer
			}
			n := 0
			for _, at := range do[*kmsg.ProduceResponse](c, v, req).Topics {
				n += len(at.Partitions)
			}
			if want := 2 + int(v/13); n != want {
				t.Errorf("v%d, plain last: %t: %d partitions are answered, want %d", v, plainLast, n, want)
			}
			got, _ := b.last()
			if wrote := v >= 12 || plainLast; wrote != (got != nil && slices.ContainsFunc(got.Topics, func(t kmsg.ProduceRequestTopic) bool {
				return slices.ContainsFunc(t.Partitions, func(p kmsg.ProduceRequestTopicPartition) bool { return slices.Equal(p.Records, last.Records) })
			})) {
				t.Errorf("v%d, plain last: %t: the broker got %+v", v, plainLast, got)
			}
		}
	}
}

// TestProduceToAPartitionTwiceInvalid sends records for the same partition twice in one request. The first ones must be
// removed even if the last ones are invalid. Otherwise the broker might write them, although kcoord has not checked
// their transaction.
func TestProduceToAPartitionTwiceInvalid(t *testing.T) {
	c, id, x, p, b := newProducer(t)
	req := produce(&x, withLength(records(p, true)), to("t", id, 0, 0))
	wrong := slices.Concat(withLength(records(p, true)), withLength(records(p, true)))
	req.Topics[0].Partitions[1].Records = wrong
	do[*kmsg.ProduceResponse](c, 11, req)
	if got, _ := b.last(); got == nil || len(got.Topics[0].Partitions) != 1 || !slices.Equal(got.Topics[0].Partitions[0].Records, wrong) {
		t.Errorf("the broker got %+v", got)
	}
}

// TestProduceErrorMessages checks the error messages for error codes that do not tell the cause.
func TestProduceErrorMessages(t *testing.T) {
	s := newNodeServer(t, asKafka)
	id := s.topic("t")
	c := s.client()
	x := "x"
	p := begin(c, x)
	at := do[*kmsg.ProduceResponse](c, 10, produce(&x, records(p, true), to("t", id, 0))).Topics[0].Partitions[0]
	if at.ErrorCode != 48 || at.ErrorMessage == nil || *at.ErrorMessage != "Partition was not added to the transaction" {
		t.Errorf("%+v", at)
	}
	s = newTestServer(t, replyOK) // without a coordinator for transactions
	id = s.topic("t")
	at = do[*kmsg.ProduceResponse](s.client(), 11, produce(&x, records(p, true), to("t", id, 0))).Topics[0].Partitions[0]
	want := "Unable to verify the partition has been added to the transaction. Underlying error: COORDINATOR_LOAD_IN_PROGRESS"
	if at.ErrorCode != 19 || at.ErrorMessage == nil || *at.ErrorMessage != want {
		t.Errorf("%+v", at)
	}
}

// slowTransactions refuses some requests, as if the previous transaction were not complete.
type slowTransactions struct {
	Transactions
	left atomic.Int32
}

func (s *slowTransactions) Txn(req txn.Request, reply func(txn.Response, error)) {
	if _, is := req.(txn.AddImplicit); is && s.left.Add(-1) >= 0 {
		reply(txn.Result{Code: 51}, nil) // CONCURRENT_TRANSACTIONS
		return
	}
	s.Transactions.Txn(req, reply)
}

// numbered sets the sequence number of a record batch.
func numbered(batch []byte, n int32) []byte {
	batch = slices.Clone(batch)
	binary.BigEndian.PutUint32(batch[53:], uint32(n))
	return batch
}

// TestRetriedProduceStaysInOrder: if kcoord refuses records, it also refuses all later ones until the client has sent
// the first ones again.
func TestRetriedProduceStaysInOrder(t *testing.T) {
	s := newNodeServer(t, asKafka)
	node := &slowTransactions{Transactions: s.srv.o.Node}
	s.srv.produce.Transactions = node
	s.srv.produce.Order = firstbatch.New(func(_ context.Context, _ int32, _ int64, asked []entity.TopicPartition) firstbatch.Codes {
		return firstbatch.Codes{asked[0]: kerr.UnknownProducerID.Code}
	})
	id, c, x := s.topic("t"), s.client(), "x"
	p := begin(c, x)
	b := s.fakeBroker(t)
	node.left.Store(2)
	reqs := []*kmsg.ProduceRequest{}
	for _, n := range []int32{3, 0, 2, 3, 0, 2, 0} {
		reqs = append(reqs, produce(&x, numbered(records(p, true), n), to("t", id, 0)))
	}
	var corrs []int32
	for _, r := range reqs {
		corrs = append(corrs, c.send(12, r))
	}
	var codes []int16
	for i, r := range reqs {
		codes = append(codes, recv[*kmsg.ProduceResponse](c, corrs[i], r).Topics[0].Partitions[0].ErrorCode)
	}
	if want := []int16{51, 51, 45, 45, 0, 0, 0}; !slices.Equal(codes, want) {
		t.Errorf("%d, want %d", codes, want)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.got) != 3 || binary.BigEndian.Uint32(b.got[0].Topics[0].Partitions[0].Records[53:]) != 0 {
		t.Errorf("the broker got %+v", b.got)
	}
}

// TestProduceNullRecords checks that a request with null for records reaches neither the broker nor the transaction.
// Kafka would write the other records.
func TestProduceNullRecords(t *testing.T) {
	s := newNodeServer(t, asKafka)
	id, c, x := s.topic("t"), s.client(), "x"
	p, b := begin(c, x), s.fakeBroker(t)
	req := produce(&x, records(p, true), to("t", id, 0, 1))
	req.Topics[0].Partitions[1].Records = nil
	other := s.client()
	other.send(12, req)
	other.closed()
	if got, _ := b.last(); got != nil {
		t.Errorf("the broker got %+v", got)
	}
	if d := describe(c, x); d.State != "Empty" {
		t.Errorf("%+v", d)
	}
}

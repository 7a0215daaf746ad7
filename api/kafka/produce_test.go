package kafka

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator"
)

// TestProduceToKafka checks that Kafka gets a transactional Produce in version 11 at most. The client gets the response
// in the version of its request.
func TestProduceToKafka(t *testing.T) {
	s := newNodeServer(t, func(o *Options, _ *coordinator.Options) { o.Embedded = false })
	id := s.topic("t")
	c := s.client()
	x := "x"
	p := begin(c, x)
	b := s.fakeBroker(t)
	for v := int16(12); v <= 13; v++ {
		recs := records(p, true)
		req := produce(&x, recs, to("t", id, 0, 1))
		got := do[*kmsg.ProduceResponse](c, v, req)
		behind, _ := b.last()
		if behind == nil || behind.Version != 11 || *behind.TransactionID != x || behind.Topics[0].Topic != "t" || !reflect.DeepEqual(behind.Topics[0].Partitions[1].Records, recs) {
			t.Fatalf("v%d: the broker got %+v", v, behind)
		}
		want := kmsg.ProduceResponseTopic{Topic: "t"}
		if v == 13 {
			want = kmsg.ProduceResponseTopic{TopicID: id}
		}
		if len(got.Topics) != 1 || got.Topics[0].Topic != want.Topic || got.Topics[0].TopicID != want.TopicID {
			t.Fatalf("v%d: %+v", v, got)
		}
		for _, at := range got.Topics[0].Partitions {
			if at.ErrorCode != 0 || at.BaseOffset != 42 || at.CurrentLeader.LeaderID != 7 {
				t.Errorf("v%d: %+v", v, at)
			}
		}
	}
	if d := describe(c, x); d.State != "Ongoing" || !reflect.DeepEqual(d.Topics[0].Partitions, []int32{0, 1}) {
		t.Errorf("%+v", d)
	}
	// Versions 3 to 11 are forwarded unchanged.
	for v := int16(3); v <= 11; v++ {
		req := produce(&x, records(p, true), to("t", id, 0))
		corr := c.send(v, req)
		if got := recv[*kmsg.ProduceResponse](c, corr, req); got.Topics[0].Partitions[0].ErrorCode != 0 {
			t.Errorf("v%d: %+v", v, got)
		}
		if behind, raw := b.last(); behind.Version != v || !reflect.DeepEqual(raw, frame(corr, req)[4:]) {
			t.Errorf("v%d: the broker got %x", v, raw)
		}
	}
}

// Kafka replaces invalid UTF-8 in the same way in all requests, so such an id works.
func TestProduceWithLatin1ID(t *testing.T) {
	s := newNodeServer(t, func(o *Options, _ *coordinator.Options) { o.Embedded = false })
	id, c, x := s.topic("t"), s.client(), "caf\xe9"
	p := begin(c, x)
	s.fakeBroker(t)
	got := do[*kmsg.ProduceResponse](c, 12, produce(&x, records(p, true), to("t", id, 0)))
	if code := got.Topics[0].Partitions[0].ErrorCode; code != 0 {
		t.Errorf("the error code is %d", code)
	}
}

// TestProduceToEmbeddedBroker checks that the embedded broker gets version 12 or later.
func TestProduceToEmbeddedBroker(t *testing.T) {
	s := newNodeServer(t)
	id := s.topic("t")
	c := s.client()
	x := "x"
	p := begin(c, x)
	b := s.fakeBroker(t)
	add := kmsg.NewPtrAddPartitionsToTxnRequest()
	add.TransactionalID, add.ProducerID, add.ProducerEpoch = x, p.ProducerID, p.ProducerEpoch
	add.Topics = []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "t", Partitions: []int32{0}}}
	if got := do[*kmsg.AddPartitionsToTxnResponse](c, 3, add); got.Topics[0].Partitions[0].ErrorCode != 0 {
		t.Fatalf("%+v", got)
	}
	for v := int16(3); v <= 13; v++ {
		got := do[*kmsg.ProduceResponse](c, v, produce(&x, records(p, true), to("t", id, 0)))
		if behind, _ := b.last(); behind.Version != max(v, 12) || got.Topics[0].Partitions[0].BaseOffset != 42 {
			t.Errorf("v%d: the broker got v%d, the client %+v", v, behind.Version, got)
		}
	}
}

// TestRefusedProduce checks that the broker does not get records that the transaction refuses.
func TestRefusedProduce(t *testing.T) {
	s := newNodeServer(t, func(o *Options, _ *coordinator.Options) { o.Embedded = false })
	id := s.topic("t")
	c := s.client()
	x, nobody := "x", "nobody"
	p := begin(c, x)
	old := *p
	p = begin(c, x)
	b := s.fakeBroker(t)
	for _, tc := range []struct {
		version int16
		id      *string
		by      *kmsg.InitProducerIDResponse
		want    int16
	}{
		{13, &x, &old, 47}, {12, &x, &old, 47}, {11, &x, &old, 47}, {9, &x, &old, 47}, // INVALID_PRODUCER_EPOCH
		{12, &nobody, p, 49}, {11, &nobody, p, 49}, // INVALID_PRODUCER_ID_MAPPING
		// The partitions were not added to the transaction: TRANSACTION_ABORTABLE, INVALID_TXN_STATE.
		{11, &x, p, 120}, {10, &x, p, 48}, {3, &x, p, 48},
	} {
		got := do[*kmsg.ProduceResponse](c, tc.version, produce(tc.id, records(tc.by, true), to("t", id, 0, 1)))
		if len(got.Topics) != 1 || len(got.Topics[0].Partitions) != 2 || got.Topics[0].Partitions[1].ErrorCode != tc.want {
			t.Errorf("v%d of %s: %+v, want %d", tc.version, *tc.id, got, tc.want)
		}
	}
	if behind, _ := b.last(); behind != nil {
		t.Errorf("the broker got %+v", behind)
	}
	// A topic with an unknown id is refused, and the rest is forwarded.
	got := do[*kmsg.ProduceResponse](c, 13, produce(&x, records(p, true), to("", [16]byte{9}, 0), to("", id, 0)))
	if behind, _ := b.last(); behind == nil || len(behind.Topics) != 1 || behind.Topics[0].Topic != "t" {
		t.Errorf("the broker got %+v", behind)
	}
	codes := map[[16]byte]int16{}
	for _, t := range got.Topics {
		codes[t.TopicID] = t.Partitions[0].ErrorCode
	}
	if !reflect.DeepEqual(codes, map[[16]byte]int16{id: 0, {9}: 100}) {
		t.Errorf("%+v", got)
	}
	// A refused request without a response closes the connection.
	silent := produce(&x, records(&old, true), to("t", id, 0))
	silent.Acks = 0
	c.send(12, silent)
	c.closed()
}

// TestProduceWithoutTransaction checks that a Produce is forwarded without a transaction in two cases: if its records
// do not belong to one, or if the request has no transactional id.
func TestProduceWithoutTransaction(t *testing.T) {
	s := newNodeServer(t, func(o *Options, _ *coordinator.Options) { o.Embedded = false })
	id := s.topic("t")
	c := s.client()
	x := "x"
	p := begin(c, x)
	b := s.fakeBroker(t)
	if got := do[*kmsg.ProduceResponse](c, 12, produce(&x, records(p, false), to("t", id, 0))); got.Topics[0].Partitions[0].BaseOffset != 42 {
		t.Errorf("%+v", got)
	}
	req := produce(nil, records(p, true), to("t", id, 0))
	corr := c.send(13, req)
	if got := recv[*kmsg.ProduceResponse](c, corr, req); got.Topics[0].Partitions[0].BaseOffset != 42 {
		t.Errorf("%+v", got)
	}
	if _, raw := b.last(); !reflect.DeepEqual(raw, frame(corr, req)[4:]) {
		t.Errorf("a Produce without transactional id was touched: %x", raw)
	}
}

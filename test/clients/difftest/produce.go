//go:build kafka && full

package difftest

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
)

// logPartitions is the number of partitions of a sequence's own topic.
const logPartitions = 3

// log is a producer's stream of records in a partition. Sequence numbers start at 0 in each epoch.
type log struct {
	producer
	topic     string
	partition int32
}

// batch is a record batch of one producer.
type batch struct {
	producer
	first         int32 // sequence number of the first record
	at            time.Time
	values        []string
	transactional bool
	control       bool
	broken        bool
}

func (b batch) encode() []byte {
	at := b.at.UnixMilli()
	h := recordbatch.Header{
		LeaderEpoch: -1, LastOffsetDelta: int32(len(b.values) - 1), BaseTimestamp: at, MaxTimestamp: at,
		ProducerID: b.id, ProducerEpoch: b.epoch, BaseSequence: b.first,
	}
	if b.transactional {
		h.Attributes |= recordbatch.Transactional
	}
	if b.control {
		h.Attributes |= recordbatch.Control
	}
	records := make([]recordbatch.Record, len(b.values))
	for i, v := range b.values {
		records[i] = recordbatch.Record{Offset: int64(i), Timestamp: at, Value: []byte(v)}
	}
	raw := recordbatch.Encode(nil, h, records)
	if b.broken {
		raw[len(raw)-1] ^= 1 // the checksum does not match
	}
	return raw
}

// batches formats record batches for the comparison, without times and coordinator epochs.
func (t *target) batches(raw []byte) string {
	var out string
	for len(raw) > 0 {
		b, err := recordbatch.Parse(raw, 0)
		if err != nil {
			return out + fmt.Sprintf("<%d bytes>", len(raw))
		}
		raw = raw[len(b.Bytes()):]
		out += fmt.Sprintf("<%d %s/%d", b.BaseOffset, t.pid(b.ProducerID), b.ProducerEpoch)
		if b.ProducerID >= 0 {
			out += fmt.Sprintf(" from %d", b.BaseSequence)
		}
		if b.Attributes&recordbatch.Transactional != 0 {
			out += " txn"
		}
		records := b.Iter()
		for records.Next() {
			r := &records.Record
			if b.Attributes&recordbatch.Control != 0 && len(r.Key) == 4 {
				out += []string{" abort", " commit"}[r.Key[3]&1]
				continue
			}
			out += fmt.Sprintf(" %q", r.Value)
		}
		if records.Err() != nil {
			out += " ?"
		}
		out += ">"
	}
	return out
}

// next returns the sequence number that a real client would use next. Sometimes it returns a wrong one.
func (d *draw) next(p producer, topic string, partition int32) int32 {
	n := d.t.sequences[log{p, topic, partition}]
	if d.misbehaves(12) {
		return max(n+pick[int32](d, 1, -1, 5), 0)
	}
	if d.misbehaves(15) {
		return 0
	}
	return n
}

// produce builds a request that writes records, mostly as part of the client's transaction.
func (d *draw) produce() kmsg.Request {
	r := kmsg.NewPtrProduceRequest()
	r.TransactionID, r.Acks, r.TimeoutMillis = kmsg.StringPtr(d.s.txnID(d.o.slot)), -1, 5000
	if d.misbehaves(10) {
		r.Acks = pick[int16](d, 1, 0, 0, 2)
	}
	if d.misbehaves(15) {
		r.TransactionID = pick(d, nil, nil, kmsg.StringPtr(d.s.txnID(d.o.slot+1)), kmsg.StringPtr(d.s.prefix+"unknown"), kmsg.StringPtr(""))
	}
	p, first := d.ownProducer(), d.IntN(logPartitions)
	d.wellBehaved = d.wellBehaved || r.Acks == 0 // otherwise it would be unknown which records were written
	for i := range 1 + d.IntN(2) {
		t := kmsg.NewProduceRequestTopic()
		t.Topic = d.s.topic
		if i > 0 {
			t.Topic = pick(d, "dt-missing", "__consumer_offsets")
			if !d.misbehaves(6) {
				break
			}
		}
		t.TopicID = d.t.ids[t.Topic]
		if d.misbehaves(25) {
			t.TopicID = pick(d, [16]byte{}, [16]byte{1, 2, 3})
		}
		for j := range 1 + d.IntN(2) {
			at := kmsg.NewProduceRequestTopicPartition()
			at.Partition = int32((first + j) % logPartitions)
			if d.misbehaves(12) {
				at.Partition = pick[int32](d, -1, logPartitions)
			}
			at.Records = d.records(p, t.Topic, at.Partition)
			t.Partitions = append(t.Partitions, at)
		}
		r.Topics = append(r.Topics, t)
	}
	if d.misbehaves(30) {
		// The request contains the same topic twice. If a partition has several entries, and the last one has no
		// records, Kafka writes the records of the other entries.
		r.Topics = append(r.Topics, r.Topics[0])
	}
	return r
}

func (d *draw) records(p producer, topic string, partition int32) []byte {
	if d.misbehaves(40) {
		return []byte{} // empty, not null, because Kafka never answers a request with null records
	}
	if others := d.t.producers[(d.o.slot+1)%txnIDs]; d.misbehaves(25) && len(others) > 0 {
		p = others[len(others)-1]
	}
	// Non-transactional records with an epoch that was never issued would block the markers of real epochs forever.
	b := batch{producer: p, at: d.s.began, transactional: !d.misbehaves(15) || !d.t.wasIssued(p), first: d.next(p, topic, partition), control: d.misbehaves(50), broken: d.misbehaves(40)}
	for i := range 1 + d.IntN(2) {
		b.values = append(b.values, fmt.Sprintf("%x.%d.%d", d.o.seed%0xfff, partition, i))
	}
	if d.misbehaves(30) {
		b.producer, b.first, b.transactional = producer{-1, -1}, -1, false
	}
	raw := b.encode()
	if d.misbehaves(40) {
		raw = append(raw, raw...)
	}
	return raw
}

// wasIssued reports whether a client received this producer id and epoch.
func (t *target) wasIssued(p producer) bool {
	return slices.ContainsFunc(t.producers[:], func(of []producer) bool { return slices.Contains(of, p) })
}

// learnSequences updates the sequence numbers after a successful Produce.
func (t *target) learnSequences(a answer) {
	req, is := a.req.(*kmsg.ProduceRequest)
	resp, _ := a.resp.(*kmsg.ProduceResponse)
	if !is || resp == nil {
		return
	}
	for _, rt := range resp.Topics {
		for _, rp := range rt.Partitions {
			if rp.ErrorCode != 0 {
				continue
			}
			t.noteWritten(req, rt.Topic, rt.TopicID, rp.Partition)
		}
	}
}

func (t *target) noteWritten(req *kmsg.ProduceRequest, topic string, id [16]byte, partition int32) {
	for _, qt := range req.Topics {
		if req.Version < 13 && qt.Topic != topic || req.Version >= 13 && qt.TopicID != id {
			continue
		}
		for _, qp := range qt.Partitions {
			b, ok := recordbatch.ReadHeader(qp.Records)
			if qp.Partition != partition || !ok {
				continue
			}
			at := log{producer{b.ProducerID, b.ProducerEpoch}, qt.Topic, partition}
			t.sequences[at] = max(t.sequences[at], b.BaseSequence+b.Count)
		}
	}
}

// hasNoResponse reports whether a request is one that gets no response. The test then sends a second request behind it.
// When the second one is answered, or the connection ends, the first one was processed.
func hasNoResponse(req kmsg.Request) bool {
	p, is := req.(*kmsg.ProduceRequest)
	return is && p.Acks == 0
}

// barrier returns a request that takes the same path as a Produce, so that its response comes after the Produce was
// processed.
func barrier() kmsg.Request {
	r := kmsg.NewPtrListOffsetsRequest()
	r.Version = 1
	return r
}

// sequenceUnchecked reports whether only Kafka refused a sequence number. The broker behind kcoord does not verify
// producers, and accepts any number from a producer that it does not know.
func (s *sequence) sequenceUnchecked(n int) bool {
	req, is := s.got[0][n].req.(*kmsg.ProduceRequest)
	if !is || req.TransactionID == nil {
		return false
	}
	if hasNoResponse(req) { // instead of an error, Kafka closes the connection
		return s.got[0][n].err != nil && s.got[1][n].err == nil && hasLaterSequence(req)
	}
	return outOfOrder(s.got[0][n]) > outOfOrder(s.got[1][n])
}

// outOfOrder returns the number of partitions that refused a sequence number.
func outOfOrder(a answer) (n int) {
	for _, code := range produced(a) {
		if code == kerr.OutOfOrderSequenceNumber.Code {
			n++
		}
	}
	return n
}

// hasLaterSequence reports whether a request contains a batch whose sequence number is higher than 0. Such records are
// not the first ones of their producer.
func hasLaterSequence(req *kmsg.ProduceRequest) bool {
	return slices.ContainsFunc(req.Topics, func(t kmsg.ProduceRequestTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.ProduceRequestTopicPartition) bool {
			b, _ := recordbatch.ReadHeader(p.Records)
			return b.BaseSequence > 0
		})
	})
}

// epochRefusedEarly reports whether Kafka refused an epoch before it asked the transaction coordinator, while kcoord
// asked its own coordinator first. This happens if the partition knows a later epoch than the coordinator.
func (s *sequence) epochRefusedEarly(n int) bool {
	var took [2]int
	for j := range took {
		for _, code := range produced(s.got[j][n]) {
			if code == 0 {
				took[j]++
			}
		}
	}
	return slices.Contains(produced(s.got[0][n]), kerr.InvalidProducerEpoch.Code) && took[0] == took[1]
}

// idUnchecked reports whether Kafka accepted records with a transactional id that does not belong to their producer.
// Kafka does not check the id if the partition already belongs to the transaction.
func (s *sequence) idUnchecked(n int) bool {
	here := produced(s.got[1][n])
	return slices.Contains(produced(s.got[0][n]), 0) &&
		(slices.Contains(here, kerr.InvalidProducerIDMapping.Code) || slices.Contains(here, kerr.InvalidRequest.Code))
}

// produced returns the sorted error codes of a Produce response.
func produced(a answer) (codes []int16) {
	r, _ := a.resp.(*kmsg.ProduceResponse)
	if r == nil {
		return nil
	}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			codes = append(codes, p.ErrorCode)
		}
	}
	slices.Sort(codes)
	return codes
}

package rig

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// TransactionVersion selects a producer's protocol.
type TransactionVersion int

const (
	V1 TransactionVersion = 1 // the producer adds partitions itself, and keeps its epoch
	V2 TransactionVersion = 2 // each transaction has a new epoch (KIP-890)

	Mixed TransactionVersion = 3 // the producer writes as in version 2, and ends transactions as in version 1
)

// Producer is a transactional producer. Unlike a real client, it does not recover if it is fenced: the test fails.
type Producer struct {
	c         *Cluster
	name      string
	version   TransactionVersion
	id        int64
	epoch     int16
	sequences map[string]int32 // by topic
}

// NewProducer gets a producer id. Its transactions do not time out during a test.
func (c *Cluster) NewProducer(transactionalID string, version TransactionVersion) *Producer {
	c.t.Helper()
	p := &Producer{c: c, name: transactionalID, version: version, sequences: map[string]int32{}}
	p.initialize(1)
	return p
}

// BumpEpoch gets the next epoch, as Java's client does after an error (KIP-360).
func (p *Producer) BumpEpoch() {
	p.c.t.Helper()
	p.initialize(4)
}

func (p *Producer) initialize(version int16) {
	p.c.t.Helper()
	p.c.Do("InitProducerId of "+p.name, func(leader *Node) error {
		resp, err := Ask[*kmsg.InitProducerIDResponse](leader.Address, &kmsg.InitProducerIDRequest{
			Version: version, TransactionalID: &p.name, TransactionTimeoutMillis: 600_000, ProducerID: p.id, ProducerEpoch: p.epoch,
		})
		if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err == nil {
			p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
			clear(p.sequences)
		}
		return err
	})
}

// Write adds a record to the transaction.
func (p *Producer) Write(topic, value string) {
	p.c.t.Helper()
	p.c.Do("a write of "+p.name, func(leader *Node) error { return p.WriteOnce(leader.Address, topic, value) })
}

// WriteOnce is like Write, but does not retry.
func (p *Producer) WriteOnce(a Address, topic, value string) error {
	version := int16(12)
	if p.version == V1 {
		version = 7
		if err := p.addPartition(a, topic); err != nil {
			return err
		}
	}
	now := time.Now().UnixMilli()
	batch := recordbatch.Encode(nil, recordbatch.Header{
		LeaderEpoch: -1, Attributes: recordbatch.Transactional, BaseTimestamp: now, MaxTimestamp: now,
		ProducerID: p.id, ProducerEpoch: p.epoch, BaseSequence: p.sequences[topic], Count: 1,
	}, []recordbatch.Record{{Timestamp: now, Value: []byte(value), Headers: []byte{0}}})
	resp, err := Ask[*kmsg.ProduceResponse](a, &kmsg.ProduceRequest{
		Version: version, TransactionID: &p.name, Acks: -1, TimeoutMillis: 30_000,
		Topics: []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}},
	})
	if err != nil {
		return err
	}
	if err = kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode); err == nil {
		p.sequences[topic]++
	}
	return err
}

func (p *Producer) addPartition(a Address, topic string) error {
	resp, err := Ask[*kmsg.AddPartitionsToTxnResponse](a, &kmsg.AddPartitionsToTxnRequest{
		Version: 2, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch,
		Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{0}}},
	})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// SendOffset adds an offset to the transaction. It names no member, so it needs transaction.offset.commit.legacy=allow.
func (p *Producer) SendOffset(group, topic string, offset int64) {
	p.c.t.Helper()
	p.SendMemberOffset(Member{Group: group}, topic, offset)
}

// SendMemberOffset adds an offset to the transaction, on behalf of a member (KIP-447).
func (p *Producer) SendMemberOffset(m Member, topic string, offset int64) {
	p.c.t.Helper()
	p.c.Do("an offset of "+p.name, func(leader *Node) error { return p.SendOffsetOnce(leader.Address, m, topic, offset) })
}

// SendOffsetOnce is like SendMemberOffset, but does not retry.
func (p *Producer) SendOffsetOnce(a Address, m Member, topic string, offset int64) error {
	added, err := Ask[*kmsg.AddOffsetsToTxnResponse](a, &kmsg.AddOffsetsToTxnRequest{
		Version: 2, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Group: m.Group,
	})
	if err = cmp.Or(err, kerr.ErrorForCode(added.ErrorCode)); err != nil {
		return err
	}
	version := int16(3)
	if m.ID == "" {
		version = 2
	}
	resp, err := askAsLibrary[*kmsg.TxnOffsetCommitResponse](a, &kmsg.TxnOffsetCommitRequest{
		Version: version, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch,
		Group: m.Group, MemberID: m.ID, Generation: m.Generation,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}},
		},
	})
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// askAsLibrary is like Ask, under the name of a library that gets the guard against late requests.
func askAsLibrary[T kmsg.Response](a Address, req kmsg.Request) (T, error) {
	resp := req.ResponseKind().(T)
	conn, err := rawclient.Dial(string(a))
	if err != nil {
		return resp, err
	}
	defer conn.Close()
	greeting := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "apache-kafka-java", ClientSoftwareVersion: "1"}
	if _, err := rawclient.Do(conn, greeting, greeting.ResponseKind()); err != nil {
		return resp, err
	}
	return rawclient.Do(conn, req, resp)
}

// Commit returns when kcoord has acknowledged the commit. The markers follow later.
func (p *Producer) Commit() {
	p.c.t.Helper()
	p.end(true)
}

// Abort returns when kcoord has acknowledged the abort.
func (p *Producer) Abort() {
	p.c.t.Helper()
	p.end(false)
}

func (p *Producer) end(commit bool) {
	p.c.t.Helper()
	req := &kmsg.EndTxnRequest{Version: 2, TransactionalID: p.name, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit}
	if p.version == V2 {
		req.Version = 5
	}
	p.c.Do("EndTxn of "+p.name, func(leader *Node) error {
		resp, err := askAsLibrary[*kmsg.EndTxnResponse](leader.Address, req)
		if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err == nil && p.version == V2 {
			p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
			clear(p.sequences)
		}
		return err
	})
}

package demo

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// producer runs one transaction. It sends the same requests as a producer of Kafka 4.0.
type producer struct {
	client *client
	id     int64
	epoch  int16
}

func (c *client) initProducer(ctx context.Context) (producer, error) {
	req := &kmsg.InitProducerIDRequest{
		Version: 5, TransactionalID: new(transactionalID), TransactionTimeoutMillis: timeoutMillis, ProducerID: -1, ProducerEpoch: -1,
	}
	resp, err := ask(ctx, c, req, func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	return producer{c, resp.ProducerID, resp.ProducerEpoch}, err
}

// sendOffset sends the request of Java's sendOffsetsToTransaction.
func (p producer) sendOffset(ctx context.Context, as member, offset int64) error {
	partitions := []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}}
	req := &kmsg.TxnOffsetCommitRequest{
		Version: 5, TransactionalID: transactionalID, ProducerID: p.id, ProducerEpoch: p.epoch,
		Group: group, MemberID: as.id, Generation: as.generation,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: partitions}},
	}
	_, err := ask(ctx, p.client, req, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	return err
}

// commitOffset adds an offset to the transaction, commits the transaction, and checks that the group has the offset.
func (p producer) commitOffset(ctx context.Context, as member, offset int64) error {
	if err := p.sendOffset(ctx, as, offset); err != nil {
		return err
	}
	req := &kmsg.EndTxnRequest{Version: 5, TransactionalID: transactionalID, ProducerID: p.id, ProducerEpoch: p.epoch, Commit: true}
	if _, err := ask(ctx, p.client, req, func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode }); err != nil {
		return err
	}
	return p.client.expectOffset(ctx, offset)
}

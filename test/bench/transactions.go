//go:build linux

package main

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// transactions gives each connection its own group and transactional id.
func (b *bench) transactions() {
	b.report(b.pairWithSharedKafka(), load{name: "Transaction", warmup: b.warmup, prepare: func(s *server) ([]operation, func() error) {
		clients := b.newOffsetClients(s, b.connections, b.connections, 1)
		var operations []operation
		for _, c := range clients {
			c.fetchRequest.RequireStable = true // the markers follow the response to EndTxn
			transact, err := newProducer(c)
			b.checkServer(s, err)
			operations = append(operations, transact)
		}
		return operations, clients.verify
	}})
}

// newProducer returns an operation that commits one offset in a transaction of version 1.
func newProducer(c *offsetClient) (operation, error) {
	g := c.groups[0]
	const transactionCoordinator = 1
	find := &kmsg.FindCoordinatorRequest{Version: 3, CoordinatorKey: g.name, CoordinatorType: transactionCoordinator}
	// Kafka creates its transaction log when it gets this request.
	if err := send(c.conn, find, func(r *kmsg.FindCoordinatorResponse) int16 { return r.ErrorCode }); err != nil {
		return nil, err
	}
	producer, err := ask(c.conn,
		&kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &g.name, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1},
		func(r *kmsg.InitProducerIDResponse) int16 { return r.ErrorCode })
	if err != nil {
		return nil, err
	}
	id, epoch := producer.ProducerID, producer.ProducerEpoch
	partitions := []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1, Metadata: new("")}}
	add := &kmsg.AddOffsetsToTxnRequest{Version: 3, TransactionalID: g.name, ProducerID: id, ProducerEpoch: epoch, Group: g.name}
	commit := &kmsg.TxnOffsetCommitRequest{
		Version: 3, TransactionalID: g.name, ProducerID: id, ProducerEpoch: epoch, Group: g.name, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: partitions}},
	}
	end := &kmsg.EndTxnRequest{Version: 3, TransactionalID: g.name, ProducerID: id, ProducerEpoch: epoch, Commit: true}
	return func() error {
		g.sent++
		partitions[0].Offset = g.offset(g.sent, 0)
		err := send(c.conn, add, func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
		if err == nil {
			err = send(c.conn, commit, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		}
		if err == nil {
			err = send(c.conn, end, func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode })
		}
		if err == nil {
			g.acknowledged = g.sent
		}
		return err
	}, nil
}

//go:build linux

package main

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

var errWrongProducer = errors.New("wrong producer")

// producerID is the latest response to InitProducerId.
type producerID struct {
	id    int64
	epoch int16
}

// transactionLoad gives each connection its own group and transactional id.
func (b *bench) transactionLoad() load {
	return load{name: "Transaction", warmup: b.warmup, prepare: func(s *server) ([]operation, func() error) {
		if s.isKafka {
			b.create(s.broker, coordinatorTopic("__transaction_state", len(s.processes)))
		}
		clients := b.newOffsetClients(s, b.connections, b.connections, 1)
		b.checkServer(s, clients.forAllGroups((*offsetClient).initProducer))
		var operations []operation
		for _, c := range clients {
			c.fetchRequest.RequireStable = true // the markers follow the response to EndTxn
			operations = append(operations, c.transaction(c.groups[0]))
		}
		return operations, clients.verify
	}}
}

// initProducer uses the name of a group as a transactional id.
func (c *offsetClient) initProducer(g *group) error {
	req := &kmsg.InitProducerIDRequest{Version: 4, TransactionalID: &g.name, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}
	resp, err := rawclient.Do(c.conn, req, kmsg.NewPtrInitProducerIDResponse())
	if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err != nil {
		return fmt.Errorf("InitProducerId for %s: %w", g.name, err)
	}
	g.producer = producerID{resp.ProducerID, resp.ProducerEpoch}
	return nil
}

// describeProducer checks that a transactional id has the acknowledged producer id, and no older epoch.
func (c *offsetClient) describeProducer(g *group) error {
	req := &kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{g.name}}
	resp, err := rawclient.Do(c.conn, req, kmsg.NewPtrDescribeTransactionsResponse())
	if err != nil {
		return err
	}
	state := resp.TransactionStates[0]
	if state.ErrorCode != 0 {
		return fmt.Errorf("describing %s: %w", g.name, kerr.ErrorForCode(state.ErrorCode))
	}
	if state.ProducerID != g.producer.id || state.ProducerEpoch < g.producer.epoch {
		return fmt.Errorf("%w: %s has id %d and epoch %d, but %+v was acknowledged", errWrongProducer, g.name, state.ProducerID, state.ProducerEpoch, g.producer)
	}
	return nil
}

// transaction returns an operation in which a producer commits one offset for the client's first group. It uses
// transaction version 1.
func (c *offsetClient) transaction(owner *group) operation {
	g, name, id, epoch := c.groups[0], owner.name, owner.producer.id, owner.producer.epoch
	partitions := []kmsg.TxnOffsetCommitRequestTopicPartition{{LeaderEpoch: -1, Metadata: new("")}}
	add := newExchange(&kmsg.AddOffsetsToTxnRequest{Version: 3, TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: g.name},
		func(r *kmsg.AddOffsetsToTxnResponse) int16 { return r.ErrorCode })
	commit := newExchange(&kmsg.TxnOffsetCommitRequest{
		Version: 3, TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Group: g.name, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: partitions}},
	}, func(r *kmsg.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	end := newExchange(&kmsg.EndTxnRequest{Version: 3, TransactionalID: name, ProducerID: id, ProducerEpoch: epoch, Commit: true},
		func(r *kmsg.EndTxnResponse) int16 { return r.ErrorCode })
	return func() error {
		g.sent++
		partitions[0].Offset = g.offset(g.sent, 0)
		err := add.send(c.conn)
		if err == nil {
			err = commit.send(c.conn)
		}
		if err == nil {
			err = end.send(c.conn)
		}
		if err == nil {
			g.acknowledged = g.sent
		}
		return err
	}
}

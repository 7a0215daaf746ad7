package main

// Do not copy this file into an application. It builds requests by hand, because franz-go avoids these mistakes.

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// billAsZombie shows a zombie's commit: the instance billing-1 tries to commit orders that billing-2 has processed in the
// meantime.
func billAsZombie(ctx context.Context, broker string, limit int) error {
	zombie, err := newInstance(broker, "billing-1", kgo.ConsumerGroup(group), kgo.ConsumeTopics(ordersTopic))
	if err != nil {
		return err
	}
	defer zombie.Close()
	if err := zombie.writeInvoices(ctx, limit); err != nil {
		return err
	}
	member, generation := zombie.GroupMetadata()
	fmt.Printf("billing-1 has written %d invoices, and loses its place in the group before it commits.\n", len(zombie.orders))
	// The group removes a frozen instance after the session timeout. Leaving has the same effect without the wait.
	if err := zombie.LeaveGroupContext(ctx); err != nil {
		return err
	}
	if err := bill(ctx, broker, "billing-2", len(zombie.orders)); err != nil {
		return err
	}
	return zombie.commit(ctx, member, generation)
}

// billWithoutMember tries to commit orders without being a member of the group. It chooses its partition itself, like an
// application that calls assign() in Java.
func billWithoutMember(ctx context.Context, broker string, limit int) error {
	app, err := newInstance(broker, "billing-3")
	if err != nil {
		return err
	}
	defer app.Close()
	offsets, err := kadm.NewClient(app.Client).FetchOffsets(kadm.RequireStable(ctx), group)
	if err := errors.Join(err, offsets.Error()); err != nil {
		return fmt.Errorf("cannot fetch the offsets of %s: %w", group, err)
	}
	start := kgo.NewOffset().At(offsets[ordersTopic][0].At)
	app.AddConsumePartitions(map[string]map[int32]kgo.Offset{ordersTopic: {0: start}})
	if err := app.writeInvoices(ctx, limit); err != nil {
		return err
	}
	return app.commit(ctx, "", -1)
}

// instance is an instance of the application that runs one transaction. The caller triggers each phase of the transaction.
type instance struct {
	*kgo.Client
	id     string
	orders []*kgo.Record // the input of the open transaction
}

func newInstance(broker, id string, options ...kgo.Opt) (*instance, error) {
	// Use the request versions of Kafka 3.9, because sendOffset builds its requests for them. Newer brokers accept them too.
	options = append(options, kgo.SeedBrokers(broker), kgo.ClientID(id), kgo.TransactionalID(id), kgo.MaxVersions(kversion.V3_9_0()))
	client, err := kgo.NewClient(options...)
	return &instance{Client: client, id: id}, err
}

// writeInvoices leaves its transaction open.
func (in *instance) writeInvoices(ctx context.Context, limit int) error {
	if err := in.Ping(ctx); err != nil {
		return err
	}
	for len(in.orders) < limit {
		fetches := in.PollRecords(ctx, limit-len(in.orders))
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("cannot read orders: %w", err)
		}
		in.orders = append(in.orders, fetches.Records()...)
	}
	if err := in.BeginTransaction(); err != nil {
		return err
	}
	return in.ProduceSync(ctx, invoicesFor(in.orders)...).FirstErr()
}

// commit commits the transaction with its offset. If the coordinator refuses the offset, commit aborts the transaction instead.
func (in *instance) commit(ctx context.Context, member string, generation int32) error {
	if err := in.sendOffset(ctx, member, generation); err != nil {
		return errors.Join(fmt.Errorf("%s cannot commit: %w", in.id, err), in.EndTransaction(ctx, kgo.TryAbort))
	}
	if err := in.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return err
	}
	fmt.Printf("%s has committed %d invoices.\n", in.id, len(in.orders))
	return nil
}

// sendOffset sends the two requests of Java's sendOffsetsToTransaction.
func (in *instance) sendOffset(ctx context.Context, member string, generation int32) error {
	producer, epoch, err := in.ProducerID(ctx)
	if err != nil {
		return err
	}
	add := kmsg.AddOffsetsToTxnRequest{TransactionalID: in.id, ProducerID: producer, ProducerEpoch: epoch, Group: group}
	added, err := add.RequestWith(ctx, in)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(added.ErrorCode); err != nil {
		return err
	}
	last := in.orders[len(in.orders)-1]
	commit := kmsg.TxnOffsetCommitRequest{
		TransactionalID: in.id, ProducerID: producer, ProducerEpoch: epoch,
		Group: group, MemberID: member, Generation: generation,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic:      ordersTopic,
			Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: last.Offset + 1, LeaderEpoch: last.LeaderEpoch}},
		}},
	}
	committed, err := commit.RequestWith(ctx, in)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(committed.Topics[0].Partitions[0].ErrorCode)
}

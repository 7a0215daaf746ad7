package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	group         = "billing"
	ordersTopic   = "orders"
	invoicesTopic = "invoices"
)

// bill processes orders until it has committed limit of them. It waits if the topic has fewer.
func bill(ctx context.Context, broker, id string, limit int) error {
	session, err := kgo.NewGroupTransactSession(
		kgo.SeedBrokers(broker),
		kgo.ClientID(id),
		kgo.TransactionalID(id),
		kgo.ConsumerGroup(group),
		kgo.ConsumeTopics(ordersTopic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	)
	if err != nil {
		return err
	}
	defer session.Close()
	if err := session.Client().Ping(ctx); err != nil {
		return err
	}

	for billed := 0; billed < limit; {
		fetches := session.PollRecords(ctx, limit-billed)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("cannot read orders: %w", err)
		}
		if err := session.Begin(); err != nil {
			return fmt.Errorf("cannot begin a transaction: %w", err)
		}
		writeErr := session.ProduceSync(ctx, invoicesFor(fetches.Records())...).FirstErr()

		// session.End commits the invoices and the orders' offsets together. It sends the member id and the generation with the
		// offsets, so that the coordinator can refuse an instance that has been replaced. The call ignores the cancellation of
		// ctx, because Ctrl-C must not interrupt a commit.
		committed, endErr := session.End(context.WithoutCancel(ctx), kgo.TransactionEndTry(writeErr == nil))
		if err := errors.Join(writeErr, endErr); err != nil {
			return fmt.Errorf("cannot commit the invoices: %w", err)
		}
		// A rebalance aborts the transaction. The group then reads the same orders again.
		if committed {
			billed += fetches.NumRecords()
		}
	}
	fmt.Printf("%s has committed %d invoices.\n", id, limit)
	return nil
}

func invoicesFor(orders []*kgo.Record) []*kgo.Record {
	var invoices []*kgo.Record
	for _, order := range orders {
		value := fmt.Appendf(nil, "invoice for %s", order.Value)
		invoices = append(invoices, &kgo.Record{Topic: invoicesTopic, Value: value})
	}
	return invoices
}

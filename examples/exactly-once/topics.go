package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// setup creates both topics with one partition. It refuses existing topics, which could belong to a real application.
func setup(ctx context.Context, broker string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.DefaultProduceTopic(ordersTopic))
	if err != nil {
		return err
	}
	defer client.Close()
	for _, topic := range []string{ordersTopic, invoicesTopic} {
		if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, topic); err != nil {
			return fmt.Errorf("cannot create the topic %s at %s: %w", topic, broker, err)
		}
	}
	var orders []*kgo.Record
	for i := range 100 {
		orders = append(orders, kgo.StringRecord(fmt.Sprint("order ", i)))
	}
	if err := client.ProduceSync(ctx, orders...).FirstErr(); err != nil {
		return fmt.Errorf("cannot write the orders: %w", err)
	}
	fmt.Printf("Created the topics %s and %s, and wrote %d orders.\n", ordersTopic, invoicesTopic, len(orders))
	return nil
}

// count reads the invoices as a read_committed consumer. It waits for transactions that are still open.
func count(ctx context.Context, broker string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(broker), kgo.ConsumeTopics(invoicesTopic),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.KeepControlRecords()) // the last record is a transaction marker, and the loop below must see it to stop
	if err != nil {
		return err
	}
	defer client.Close()
	ends, err := kadm.NewClient(client).ListEndOffsets(ctx, invoicesTopic)
	if err := errors.Join(err, ends.Error()); err != nil {
		return fmt.Errorf("cannot find the end of the topic %s: %w", invoicesTopic, err)
	}
	total, distinct := 0, map[string]bool{}
	for next := int64(0); next < ends[invoicesTopic][0].Offset; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return fmt.Errorf("cannot read the invoices: %w", err)
		}
		for _, record := range fetches.Records() {
			next = record.Offset + 1
			if !record.Attrs.IsControl() {
				total++
				distinct[string(record.Value)] = true
			}
		}
	}
	fmt.Printf("%d invoices, %d duplicates.\n", total, total-len(distinct))
	return nil
}

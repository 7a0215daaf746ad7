package apps

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func runFranz(ctx context.Context, a App) error {
	if a.Kind == Steps {
		return franzSteps(ctx, a)
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(a.Bootstrap...), kgo.ClientID(a.Name), kgo.ConsumerGroup(a.Name), kgo.ConsumeTopics(a.Input),
		kgo.FetchIsolationLevel(kgo.ReadCommitted()),
	}
	if a.User != "" {
		options = append(options, kgo.SASL(plain.Auth{User: a.User, Pass: a.User}.AsMechanism()))
	}
	if a.Kind == Copy {
		id := cmp.Or(a.Settings["producer.transactional.id"], a.Name)
		options = append(options, kgo.TransactionalID(id), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		return franzCopy(ctx, a.Output, options)
	}
	client, err := kgo.NewClient(rig.Protocol(a.Kind).Franz(append(options, kgo.DisableAutoCommit())...)...)
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		records := printFetches(client.PollFetches(ctx))
		if len(records) == 0 {
			continue
		}
		if err := client.CommitRecords(context.WithoutCancel(ctx), records...); err != nil {
			fmt.Println("error:", err)
			continue
		}
		fmt.Println("committed")
	}
	return ctx.Err()
}

func printFetches(fetches kgo.Fetches) []*kgo.Record {
	fetches.EachError(func(_ string, _ int32, err error) {
		if !errors.Is(err, context.Canceled) {
			fmt.Println("error:", err)
		}
	})
	fetches.EachRecord(func(r *kgo.Record) { fmt.Println("read", r.Partition, r.Offset) })
	return fetches.Records()
}

// franzCopy ends after each error of Begin and End, because franz-go documents them as final for the client.
func franzCopy(ctx context.Context, output string, options []kgo.Opt) error {
	session, err := kgo.NewGroupTransactSession(options...)
	if err != nil {
		return err
	}
	defer session.Close()
	if _, _, err := session.Client().ProducerID(ctx); err != nil { // ends an earlier instance's transaction
		return err
	}
	for ctx.Err() == nil {
		var copies []*kgo.Record
		for _, r := range printFetches(session.PollFetches(ctx)) {
			copies = append(copies, &kgo.Record{Topic: output, Partition: r.Partition, Value: copyOf(r.Partition, r.Offset)})
		}
		if len(copies) == 0 {
			continue
		}
		if err := session.Begin(); err != nil {
			return err
		}
		err := session.ProduceSync(ctx, copies...).FirstErr()
		if err != nil {
			fmt.Println("error:", err)
		}
		hasCommitted, err := session.End(ctx, err == nil)
		if err != nil {
			return err
		}
		if hasCommitted {
			fmt.Println("committed")
		}
	}
	return ctx.Err()
}

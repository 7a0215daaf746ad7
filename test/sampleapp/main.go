// Command sampleapp is the Kafka application of docs/start/tutorial.md. It fills a new topic, and reads a part of it as the
// member of a group.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	topic   = "orders"
	group   = "billing"
	toWrite = 100
	toRead  = 60
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "sampleapp: name the address of kcoord dev, such as 127.0.0.1:9092")
		os.Exit(2)
	}
	if err := run(os.Args[1]); err != nil {
		fmt.Fprintln(os.Stderr, "sampleapp:", err)
		os.Exit(1)
	}
}

func run(address string) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := produce(ctx, address); err != nil {
		return err
	}
	if err := consume(ctx, address); err != nil {
		return err
	}
	fmt.Printf("Wrote %d records to topic %s. Group %s has read %d.\n", toWrite, topic, group, toRead)
	return nil
}

// produce refuses an existing topic, which could belong to a real application.
func produce(ctx context.Context, address string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.DefaultProduceTopic(topic))
	if err != nil {
		return err
	}
	defer client.Close()
	_, err = kadm.NewClient(client).CreateTopic(ctx, 1, 1, nil, topic)
	if errors.Is(err, kerr.TopicAlreadyExists) {
		return fmt.Errorf("topic %s already exists at %s: restart kcoord dev to begin again", topic, address)
	}
	if err != nil {
		return fmt.Errorf("cannot create topic %s: %w: check that kcoord dev runs at %s", topic, err, address)
	}
	var records []*kgo.Record
	for i := range toWrite {
		records = append(records, kgo.StringRecord(fmt.Sprint("order ", i)))
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

func consume(ctx context.Context, address string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(address), kgo.ClientID("sampleapp"),
		kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit())
	if err != nil {
		return err
	}
	defer client.Close()
	for read := 0; read < toRead; {
		fetches := client.PollRecords(ctx, toRead-read)
		if err := fetches.Err(); err != nil {
			return err
		}
		read += fetches.NumRecords()
	}
	return client.CommitUncommittedOffsets(ctx)
}

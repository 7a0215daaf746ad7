package apps

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// Steps is the kind of a transactional producer that runs one command for each line of its input. It writes to partition 0
// of its output, without compression. Its timeouts and retries outlast a test, so the length of an outage does not matter.
//
//	send VALUE     Begins a transaction, and writes a record
//	commit VALUE   Begins a transaction unless one is open, writes a record, and commits
//	abort          Aborts the transaction
//	queue VALUE    Only librdkafka: adds a record to the open transaction, and does not wait for it
//	purge          Only librdkafka: discards that record as soon as it waits for a retry, as an abort would
//
// The producer prints "answer: ok" after its start and after each command. It prints "answer: aborted" instead if an error
// has made it abort. It exits after an error that its library's documentation calls fatal, and after a failed abort.
//
// The library may also be kafka-streams. Its input topic needs one record, and it can commit only once.
const Steps = "steps"

const longTimeout = 10 * time.Minute

// transactor is a transactional producer of a library for Go.
type transactor struct {
	begin, commit, abort func() error
	send                 func(value string) error
	isFatal              func(error) bool
}

// runSteps returns after a fatal error, or at the end of the input.
func runSteps(p transactor) error {
	fmt.Println("answer: ok")
	isOpen := false
	lines := bufio.NewScanner(os.Stdin)
	for lines.Scan() {
		command, value, _ := strings.Cut(lines.Text(), " ")
		if !isOpen {
			if err := p.begin(); err != nil {
				return err
			}
		}
		var err error
		if command != "abort" {
			err = p.send(value)
		}
		if command == "commit" && err == nil {
			err = p.commit()
		}
		answer := "ok"
		if err != nil {
			if p.isFatal(err) {
				return err
			}
			fmt.Println("error:", err)
			answer = "aborted"
		}
		if err != nil || command == "abort" {
			if err := p.abort(); err != nil {
				return err
			}
		}
		isOpen = command == "send" && err == nil
		fmt.Println("answer:", answer)
	}
	return lines.Err()
}

func franzSteps(ctx context.Context, a App) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(a.Bootstrap...), kgo.ClientID(a.Name), kgo.TransactionalID(a.Name), kgo.DefaultProduceTopic(a.Output),
		kgo.TransactionTimeout(longTimeout), kgo.RetryTimeout(longTimeout), kgo.ProducerBatchCompression(kgo.NoCompression()))
	if err != nil {
		return err
	}
	defer client.Close()
	if _, _, err := client.ProducerID(ctx); err != nil {
		return err
	}
	return runSteps(transactor{
		begin:   client.BeginTransaction,
		send:    func(value string) error { return client.ProduceSync(ctx, kgo.StringRecord(value)).FirstErr() },
		commit:  func() error { return client.EndTransaction(ctx, kgo.TryCommit) },
		abort:   func() error { return client.EndTransaction(ctx, kgo.TryAbort) },
		isFatal: func(err error) bool { return errors.Is(err, kerr.ProducerFenced) }, // after other fatal errors, the next call fails
	})
}

func saramaSteps(a App) error {
	const retries = 10_000
	c := sarama.NewConfig()
	c.Version, c.ClientID, c.Net.MaxOpenRequests = sarama.MaxVersion, a.Name, 1
	c.Producer.Idempotent, c.Producer.RequiredAcks, c.Producer.Return.Successes = true, sarama.WaitForAll, true
	c.Producer.Transaction.ID, c.Producer.Transaction.Timeout = a.Name, longTimeout
	c.Metadata.Retry.Max, c.Producer.Retry.Max, c.Producer.Transaction.Retry.Max = retries, retries, retries
	producer, err := sarama.NewSyncProducer(a.Bootstrap, c)
	if err != nil {
		return err
	}
	return runSteps(transactor{
		begin: producer.BeginTxn, commit: producer.CommitTxn, abort: producer.AbortTxn,
		send: func(value string) error {
			_, _, err := producer.SendMessage(&sarama.ProducerMessage{Topic: a.Output, Value: sarama.StringEncoder(value)})
			return err
		},
		isFatal: func(error) bool { return producer.TxnStatus()&sarama.ProducerTxnFlagFatalError != 0 },
	})
}

package apps

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/IBM/sarama"
)

func runSarama(ctx context.Context, a App) error {
	if a.Kind == Steps {
		return saramaSteps(a)
	}
	c := sarama.NewConfig()
	c.Version, c.ClientID = sarama.MaxVersion, a.Name
	c.Net.SASL.Enable, c.Net.SASL.User, c.Net.SASL.Password = a.User != "", a.User, a.User
	c.Consumer.Offsets.Initial, c.Consumer.IsolationLevel = sarama.OffsetOldest, sarama.ReadCommitted
	c.Consumer.Offsets.AutoCommit.Enable, c.Consumer.Return.Errors = false, true
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	app := &saramaApp{App: a, fail: fail}
	var err error
	if a.Kind == Copy {
		p := *c
		p.Net.MaxOpenRequests, p.Producer.Idempotent, p.Producer.RequiredAcks = 1, true, sarama.WaitForAll
		p.Producer.Transaction.ID, p.Producer.Return.Successes, p.Producer.Partitioner = a.Name, true, sarama.NewManualPartitioner
		if app.producer, err = sarama.NewSyncProducer(a.Bootstrap, &p); err != nil {
			return err
		}
	}
	if app.group, err = sarama.NewConsumerGroup(a.Bootstrap, a.Name, c); err != nil {
		return err
	}
	for ctx.Err() == nil {
		if err := app.group.Consume(ctx, []string{a.Input}, app); err != nil && ctx.Err() == nil {
			fmt.Println("error:", err)
			time.Sleep(250 * time.Millisecond)
		}
	}
	if err := app.group.Close(); err != nil {
		fmt.Println("error:", err)
	}
	return context.Cause(ctx)
}

type saramaApp struct {
	App
	group    sarama.ConsumerGroup
	producer sarama.SyncProducer // nil in a plain consumer
	fail     func(error)
	mu       sync.Mutex // the partitions share the producer and the output
}

func (*saramaApp) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*saramaApp) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim ends the session after an error, so that the next one begins at the committed offsets.
func (a *saramaApp) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for first := range claim.Messages() {
		batch := []*sarama.ConsumerMessage{first}
		for len(claim.Messages()) > 0 {
			batch = append(batch, <-claim.Messages())
		}
		if err := a.process(s, batch); err != nil {
			fmt.Println("error:", err)
			return err
		}
	}
	return nil
}

func (a *saramaApp) process(s sarama.ConsumerGroupSession, batch []*sarama.ConsumerMessage) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, m := range batch {
		fmt.Println("read", m.Partition, m.Offset)
	}
	if a.producer == nil {
		s.MarkMessage(batch[len(batch)-1], "")
		s.Commit()
		time.Sleep(20 * time.Millisecond) // Commit has no result, and another goroutine reports its errors
		if len(a.group.Errors()) == 0 {
			fmt.Println("committed")
		}
		for len(a.group.Errors()) > 0 {
			fmt.Println("error:", <-a.group.Errors())
		}
		return nil
	}
	err := a.send(s, batch)
	wantsCommit := err == nil
	for {
		var endErr error
		switch status := a.producer.TxnStatus(); {
		case status&sarama.ProducerTxnFlagFatalError != 0:
			a.fail(err)
			return err
		case status == sarama.ProducerTxnFlagReady:
			return err
		case wantsCommit && status&sarama.ProducerTxnFlagAbortableError == 0:
			if endErr = a.producer.CommitTxn(); endErr == nil {
				fmt.Println("committed")
				return nil
			}
		default:
			endErr = a.producer.AbortTxn()
		}
		if endErr != nil {
			err = endErr
			fmt.Println("error:", err)
			time.Sleep(250 * time.Millisecond)
		}
	}
}

func (a *saramaApp) send(s sarama.ConsumerGroupSession, batch []*sarama.ConsumerMessage) error {
	if err := a.producer.BeginTxn(); err != nil {
		return err
	}
	var copies []*sarama.ProducerMessage
	for _, m := range batch {
		copies = append(copies, &sarama.ProducerMessage{Topic: a.Output, Partition: m.Partition, Value: sarama.ByteEncoder(copyOf(m.Partition, m.Offset))})
	}
	if err := a.producer.SendMessages(copies); err != nil {
		return err
	}
	return a.producer.AddMessageToTxnWithGroupMetadata(batch[len(batch)-1], sarama.NewConsumerGroupMetadataFromSession(s, a.Name, nil), nil)
}

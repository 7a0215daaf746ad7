// Command sarama takes the steps of ../../doc.go with sarama 1.19 and the protocol of Kafka 0.10.2.
package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"github.com/Shopify/sarama"
)

var addresses, name, user = os.Args[1:2], os.Args[2], os.Args[3]

func main() {
	produce(0, 100, sarama.CompressionNone)
	produce(100, 200, sarama.CompressionGZIP)
	consume(60)
	produce(200, 300, sarama.CompressionGZIP)
	consume(240)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func newConfig() *sarama.Config {
	c := sarama.NewConfig()
	c.Version, c.ClientID = sarama.V0_10_2_0, name
	c.Net.SASL.Enable, c.Net.SASL.User, c.Net.SASL.Password = user != "", user, user
	c.Metadata.Retry.Max, c.Producer.Retry.Max = 200, 200 // a new topic has no leaders yet
	return c
}

func produce(from, to int, codec sarama.CompressionCodec) {
	c := newConfig()
	c.Producer.Compression, c.Producer.Return.Successes = codec, true
	producer, err := sarama.NewSyncProducer(addresses, c)
	check(err)
	var records []*sarama.ProducerMessage
	for i := from; i < to; i++ {
		value := sarama.StringEncoder(fmt.Sprint(i))
		records = append(records, &sarama.ProducerMessage{Topic: name, Key: "k" + value, Value: value})
	}
	check(producer.SendMessages(records))
	check(producer.Close())
}

// consume reads records as a new member of the group. Then it commits and leaves.
func consume(count int) {
	c := newConfig()
	c.Consumer.Offsets.Initial, c.Consumer.Fetch.Default, c.Consumer.Return.Errors = sarama.OffsetOldest, 2000, true
	c.Consumer.Group.Session.Timeout = 30 * time.Second
	group, err := sarama.NewConsumerGroup(addresses, name, c)
	check(err)
	ctx, cancel := context.WithCancel(context.Background())
	records, ended := make(member), make(chan error, 1)
	go func() { ended <- group.Consume(ctx, []string{name}, records) }()
	for range count {
		select {
		case r := <-records:
			fmt.Printf("read %s %s\n", r.Key, r.Value)
		case err := <-group.Errors():
			panic(err)
		case err := <-ended:
			panic(fmt.Sprint("the session ended early: ", err))
		}
	}
	cancel()
	check(<-ended) // the session commits after all calls of ConsumeClaim have returned
	check(group.Close())
}

// member passes on the records of all partitions.
type member chan *sarama.ConsumerMessage

func (member) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (member) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (m member) ConsumeClaim(s sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for r := range claim.Messages() {
		select {
		case m <- r:
			s.MarkMessage(r, "")
		case <-s.Context().Done():
			return nil
		}
	}
	return nil
}

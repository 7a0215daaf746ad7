package rig

import (
	"crypto/rand"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/lateproxy"
)

// Broker is a broker for one test. Its methods bypass kcoord and the proxy.
type Broker struct {
	// Proxy carries all requests from kcoord to a real Kafka. It is nil for Dev.
	Proxy *lateproxy.Proxy

	t          testing.TB
	id         int
	direct     Address
	advertised string
}

// Dev starts the broker inside `kcoord dev`. It needs no Java, but is no reference for transactions.
func Dev(t testing.TB) *Broker {
	t.Helper()
	n := newNode(t, "dev", 0)
	n.Start()
	return &Broker{t: t, direct: n.Address, advertised: string(n.Address)}
}

// NewTopic creates a topic with one partition for the rest of the test, and returns its name.
func (b *Broker) NewTopic() string {
	b.t.Helper()
	topic := "t-" + rand.Text()[:8]
	b.create(topic)
	b.t.Cleanup(func() { b.delete(topic) }) // the next test must not find open transactions
	return topic
}

// RecreateTopic deletes a topic and creates it again.
func (b *Broker) RecreateTopic(topic string) {
	b.t.Helper()
	b.delete(topic)
	b.create(topic)
}

func (b *Broker) create(topic string) {
	b.t.Helper()
	Retry(b.t, "the new topic "+topic, func() error {
		err := b.direct.CreateTopic(topic)
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
			_, err = b.direct.fetch(topic)
		}
		return err
	})
}

func (b *Broker) delete(topic string) {
	b.t.Helper()
	Check(b.t, b.direct.deleteTopic(topic))
	Await(b.t, "the deletion of topic "+topic, func() bool {
		_, err := b.direct.fetch(topic)
		return errors.Is(err, kerr.UnknownTopicOrPartition)
	})
}

// Committed waits until all transactions in a topic have ended, and returns the values of the committed ones.
func (b *Broker) Committed(topic string) (values []string) {
	b.t.Helper()
	Retry(b.t, "the markers in topic "+topic, func() error {
		batches, err := b.direct.fetch(topic)
		if err == nil {
			values, err = committedValues(batches)
		}
		return err
	})
	return values
}

func committedValues(batches []byte) (committed []string, err error) {
	open := map[int64][]string{} // by producer id
	for len(batches) > 0 {
		batch, err := recordbatch.Parse(batches, 0)
		if err != nil {
			return nil, err
		}
		batches = batches[len(batch.Bytes()):]
		for it := batch.Iter(); it.Next(); {
			txn, err := batch.Txn(&it.Record)
			if err != nil {
				return nil, err
			}
			switch txn.Kind {
			case storage.Pending:
				open[txn.Producer] = append(open[txn.Producer], string(it.Record.Value))
			case storage.Commit:
				committed = append(committed, open[txn.Producer]...)
				delete(open, txn.Producer)
			case storage.Abort:
				delete(open, txn.Producer)
			}
		}
	}
	if len(open) > 0 {
		return nil, fmt.Errorf("records without a marker, by producer id: %v", open)
	}
	return committed, nil
}

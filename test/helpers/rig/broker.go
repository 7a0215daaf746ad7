package rig

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
)

// Broker is a broker. Changes to its fields take effect at the next start. Its methods bypass kcoord and the proxy.
type Broker struct {
	*Process       // of the latest start; nil for Dev
	Dev      *Node // only for Dev

	ID     int
	Client *Listener        // for clients and kcoord
	Direct Address          // leads to the brokers themselves, whatever Client advertises
	Proxy  *lateproxy.Proxy // carries all requests from kcoord; only the function Kafka sets it

	Settings    Settings
	ClassPath   string
	JVM         []string // options
	ClusterID   string   // optional
	FormatFlags []string // for kafka-storage format, such as --add-scram
	Wrapper     []string // a command such as nsenter that executes the broker in its own process

	t         T
	cluster   Brokers
	listeners []*Listener
}

// Dev starts the broker inside `kcoord dev`. It needs no Java, but is no reference for transactions.
func Dev(t T) *Broker {
	t.Helper()
	return DevWith(t, nil)
}

// DevWith is like Dev, with settings for `kcoord dev`.
func DevWith(t T, settings Settings) *Broker {
	t.Helper()
	n := NewDev(t, settings)
	n.Start()
	b := &Broker{t: t, Dev: n, Direct: n.Address, Client: &Listener{Address: string(n.Address), Advertised: string(n.Address)}}
	b.cluster = Brokers{b}
	return b
}

func (b *Broker) String() string { return fmt.Sprint("broker ", b.ID) }

// For returns a view of a shared broker. Its topics and the kcoords in front of it end with the test.
// Use the original to restart the broker.
func (b *Broker) For(t T) *Broker {
	view := *b
	view.t = t
	return &view
}

// NewTopic creates a topic with one partition for the rest of the test, and returns its name.
func (b *Broker) NewTopic() string {
	b.t.Helper()
	topic := "t-" + rand.Text()[:8]
	b.create(topic)
	b.deleteAfterTest(topic)
	return topic
}

// deleteAfterTest keeps a topic's open transactions from the next test. A broker that the test has restarted is already
// dead by then, because cleanups run in reverse order.
func (b *Broker) deleteAfterTest(topic string) {
	b.t.Cleanup(func() {
		if !slices.ContainsFunc(b.cluster, func(member *Broker) bool { return member.Process != nil && !member.Runs() }) {
			b.delete(topic)
		}
	})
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
		err := b.Direct.CreateTopic(topic)
		if err == nil || errors.Is(err, kerr.TopicAlreadyExists) {
			_, err = b.Direct.fetch(topic)
		}
		return err
	})
}

func (b *Broker) delete(topic string) {
	b.t.Helper()
	Check(b.t, b.Direct.deleteTopic(topic))
	Await(b.t, "the deletion of topic "+topic, func() bool {
		_, err := b.Direct.fetch(topic)
		return errors.Is(err, kerr.UnknownTopicOrPartition)
	})
}

// Committed waits until all transactions in a topic have ended, and returns the values of the committed ones.
func (b *Broker) Committed(topic string) (values []string) {
	b.t.Helper()
	Retry(b.t, "the markers in topic "+topic, func() error {
		batches, err := b.Direct.fetch(topic)
		if err == nil {
			values, err = committedValues(batches)
		}
		return err
	})
	return values
}

// Contains reports whether a topic has an uncompressed record with a text, whatever the state of its transaction.
func (b *Broker) Contains(topic, text string) bool {
	b.t.Helper()
	batches, err := b.Direct.fetch(topic)
	Check(b.t, err)
	return bytes.Contains(batches, []byte(text))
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

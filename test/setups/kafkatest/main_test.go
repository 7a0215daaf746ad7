//go:build kafka

package kafkatest

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/freeport"
	"github.com/kcoord/kcoord/test/helpers/lateproxy"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/txnworker"
)

func TestMain(m *testing.M) { rig.Main(m) }

// partitions is the number of partitions of most topics.
const partitions = 3

// quickSettings make the broker's own coordinators start sooner. Sidecars read them, too.
var quickSettings = rig.Settings{
	"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "1", "group.initial.rebalance.delay.ms": "0",
}.WithHeartbeats(200 * time.Millisecond)

// sharedBroker serves one test at a time, because each sidecar listens on its advertised address.
var sharedBroker = sync.OnceValue(func() *rig.Broker {
	b := rig.NewBrokers(rig.Shared(), 1, quickSettings)[0]
	b.Client.Advertised = freeport.Address()
	b.Start()
	return b
})

// verifyingBroker is like sharedBroker, but verifies transactions through its sidecar.
var verifyingBroker = sync.OnceValue(func() *rig.Broker {
	b := rig.NewBrokers(rig.Shared(), 1, quickSettings)[0]
	b.Client.Advertised = freeport.Address()
	b.Settings["inter.broker.listener.name"], b.Settings[rig.Verification] = b.Client.Name, "true"
	b.Start()
	return b
})

// sidecar is a test's own kcoord in front of the shared broker.
type sidecar struct {
	*rig.Node
	t        *testing.T
	broker   *rig.Broker
	toBroker *lateproxy.Proxy // carries all requests from kcoord
}

// startSidecar starts kcoord with an empty data folder. It must shut down cleanly after the test.
func startSidecar(t *testing.T) *sidecar {
	t.Helper()
	return startSidecarOf(t, sharedBroker().For(t))
}

func startSidecarOf(t *testing.T, b *rig.Broker) *sidecar {
	t.Helper()
	s := &sidecar{Node: rig.NewSidecar(b, nil), t: t, broker: b, toBroker: lateproxy.Start(t, b.Client.Address)}
	s.Settings["upstream"] = s.toBroker.Addr()
	s.Flags = []string{"--properties", b.PropertiesFile()}
	s.Start()
	t.Cleanup(func() {
		if !t.Failed() {
			s.Stop()
		}
	})
	return s
}

// startOwnSidecar starts a broker that the test does not share, and its sidecar. The settings may be nil.
func startOwnSidecar(t *testing.T, b *rig.Broker, settings rig.Settings) *sidecar {
	return &sidecar{Node: rig.StartSite(rig.Sidecars, rig.Brokers{b}, settings).Node(), t: t, broker: b}
}

// newTopic creates a topic whose name begins with the test's.
func (s *sidecar) newTopic(suffix string) txnworker.Topic {
	s.t.Helper()
	topic := txnworker.Topic{Broker: string(s.Address), Name: strings.ReplaceAll(s.t.Name(), "/", "-") + "-" + suffix, Partitions: partitions}
	s.broker.CreateTopic(topic.Name, partitions, 1)
	return topic
}

// expectCommitted waits until a topic has no open transactions, and compares its committed values in sorted order.
func expectCommitted(t *testing.T, topic txnworker.Topic, want ...string) {
	t.Helper()
	values, err := topic.ReadCommitted(t.Context())
	rig.Check(t, err)
	if got := slices.Sorted(slices.Values(slices.Concat(values...))); !slices.Equal(got, want) {
		t.Errorf("the committed records are %q, not %q", got, want)
	}
}

// produce writes the numbers from lo to hi-1. The partitions take turns.
func produce(t *testing.T, client *kgo.Client, topic string, lo, hi int) {
	t.Helper()
	var records []*kgo.Record
	for i := lo; i < hi; i++ {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: fmt.Append(nil, i)})
	}
	rig.Check(t, client.ProduceSync(t.Context(), records...).FirstErr())
}

// consume checks that a consumer reads the numbers from lo to hi-1, each one once.
func consume(t *testing.T, consumer *kgo.Client, lo, hi int) {
	t.Helper()
	var got []int
	rig.Retry(t, "the records", func() error {
		fetches := consumer.PollFetches(nil) //nolint:staticcheck // without a context, franz-go does not wait
		rig.Check(t, fetches.Err())
		for r := range fetches.RecordsAll() {
			n, err := strconv.Atoi(string(r.Value))
			rig.Check(t, err)
			if n < lo || n >= hi || slices.Contains(got, n) {
				t.Fatalf("record %d was read again", n)
			}
			got = append(got, n)
		}
		if len(got) < hi-lo {
			return fmt.Errorf("%d of %d have arrived", len(got), hi-lo)
		}
		return nil
	})
}

// begin begins a transaction, and writes a record.
func begin(t *testing.T, producer *kgo.Client, topic string, partition int32, value string) {
	t.Helper()
	rig.Check(t, errors.Join(producer.BeginTransaction(),
		producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: partition, Value: []byte(value)}).FirstErr()))
}

func end(t *testing.T, producer *kgo.Client, how kgo.TransactionEndTry) {
	t.Helper()
	rig.Check(t, producer.EndTransaction(t.Context(), how))
}

// outputOf returns a function that ends the test if a command has failed.
func outputOf(t *testing.T) func(output string, err error) string {
	return func(output string, err error) string {
		t.Helper()
		rig.Check(t, err)
		return output
	}
}

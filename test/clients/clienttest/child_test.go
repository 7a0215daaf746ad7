package clienttest

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// child is a `kcoord dev` process.
type child struct {
	*rig.Node
	t       testing.TB
	address string
}

// start starts kcoord and stops it at the end of the test. settings have the form key=value.
func start(t testing.TB, settings ...string) *child {
	t.Helper()
	n := rig.NewDev(t, rig.Settings{"group.initial.rebalance.delay.ms": "100"}) // the members of a test join at the same time
	n.Settings = n.Settings.WithHeartbeats(heartbeat).WithSessions(session)
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		n.Settings[key] = value
	}
	n.Start()
	k := &child{n, t, string(n.Address)}
	t.Cleanup(k.kill)
	return k
}

// kill kills kcoord, which must still run.
func (k *child) kill() {
	if !k.Runs() {
		k.t.Error("kcoord has exited by itself")
	}
	k.Kill()
}

// client returns a franz-go client for the test's own requests. All tests use franz-go for them, even if they test
// another library.
func (k *child) client(opts ...kgo.Opt) *kgo.Client {
	k.t.Helper()
	c, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(k.address), kgo.ClientID("test"), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.RetryBackoffFn(retryBackoff), kgo.MetadataMinAge(retrySoon),
	}, opts...)...)
	if err != nil {
		k.t.Fatal(err)
	}
	k.t.Cleanup(c.CloseAllowingRebalance)
	return c
}

// topic creates a topic, and writes the given number of records to each of its partitions.
func (k *child) topic(name string, partitions int32, records int) {
	k.t.Helper()
	c := k.client()
	if _, err := kadm.NewClient(c).CreateTopic(k.t.Context(), partitions, 1, nil, name); err != nil {
		k.t.Fatalf("creating the topic %s: %v", name, err)
	}
	if err := k.produce(k.t.Context(), c, name, partitions, records); err != nil {
		k.t.Fatal(err)
	}
}

// produce writes the given number of records to each partition. The batches are small, so that consumers read from all
// partitions in turn.
func (k *child) produce(ctx context.Context, c *kgo.Client, topic string, partitions int32, records int) error {
	for range records {
		batch := make([]*kgo.Record, partitions)
		for p := range batch {
			batch[p] = &kgo.Record{Topic: topic, Partition: int32(p), Value: []byte("value")}
		}
		if err := c.ProduceSync(ctx, batch...).FirstErr(); err != nil {
			return fmt.Errorf("producing to %s: %w", topic, err)
		}
	}
	return nil
}

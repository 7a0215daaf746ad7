package clienttest

import (
	"context"
	"fmt"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/internal/freeport"
	"github.com/kcoord/kcoord/internal/launch"
)

// child is a `kcoord dev` process. Its folder and its address stay the same when it is restarted.
type child struct {
	t        testing.TB
	folder   string
	address  string
	settings []string

	process *launch.Process // nil while kcoord is not running

	mu  sync.Mutex
	log []string
}

// start starts kcoord and stops it at the end of the test. settings have the form key=value.
func start(t testing.TB, settings ...string) *child {
	t.Helper()
	if err := build(); err != nil {
		t.Fatal(err)
	}
	k := &child{t: t, folder: t.TempDir(), settings: append([]string{
		"group.initial.rebalance.delay.ms=100", // long enough, because the members of a test join at the same time
	}, settings...)}
	t.Cleanup(func() {
		k.kill()
		if t.Failed() {
			t.Logf("end of kcoord's log:\n%s", strings.Join(k.lastLog(), "\n"))
		}
	})
	for range 10 {
		k.address = freeport.Address()
		if k.run() == nil {
			return k
		}
	}
	t.Fatal("kcoord does not start")
	return nil
}

// restart starts kcoord again with the same folder.
func (k *child) restart() {
	k.t.Helper()
	if err := k.run(); err != nil {
		k.t.Fatalf("kcoord does not start again: %v\n%s", err, strings.Join(k.lastLog(), "\n"))
	}
}

func (k *child) run() (err error) {
	args := []string{"dev", "--listen", k.address, "--data", k.folder}
	for _, s := range k.settings {
		args = append(args, "--set", s)
	}
	cmd := exec.Command(executable, args...)
	cmd.SysProcAttr = killWithParent()
	k.process, err = launch.Start(k.t.Context(), cmd, func(line []byte) {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.log = append(k.log, string(line))
	})
	return err
}

func (k *child) lastLog() []string {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.log[max(0, len(k.log)-60):]
}

// kill kills kcoord if it is running.
func (k *child) kill() {
	if k.process == nil {
		return
	}
	select {
	case <-k.process.Exited:
		k.t.Errorf("kcoord exited unexpectedly: %s", k.process.Status())
	default:
	}
	k.process.Kill()
	k.process = nil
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

//go:build kafka

package kafkatest

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
)

// TestRestoredSnapshot restores kcoord's volume from a snapshot while the producers and the broker continue. Open
// transactions must be aborted, their producers must not be able to commit anything more, and the next producer of each
// transactional id must work immediately.
func TestRestoredSnapshot(t *testing.T) {
	_, o, r := newSidecar(t)
	admin := kadm.NewClient(r.client())
	defer admin.Close()
	r.createTopic()
	versions := map[string]*kversion.Versions{"new": kversion.Stable(), "old": kversion.V3_7_0()}
	producers := map[string]*kgo.Client{}
	begin := func(id string) *kgo.Client {
		c := r.client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute), kgo.MaxVersions(versions[id]), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		t.Cleanup(c.Close)
		return c
	}
	write := func(c *kgo.Client, partition int32) {
		t.Helper()
		if err := c.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		if err := c.ProduceSync(t.Context(), &kgo.Record{Topic: "records", Partition: partition, Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	commit := func(c *kgo.Client) {
		t.Helper()
		if err := c.EndTransaction(t.Context(), kgo.TryCommit); err != nil {
			t.Fatal(err)
		}
	}
	for id := range versions {
		producers[id] = begin(id)
		write(producers[id], 0)
		commit(producers[id])
	}
	o.kcoord.Kill()
	data, snapshot := filepath.Join(o.dir, "data"), filepath.Join(o.dir, "snapshot")
	if err := os.CopyFS(snapshot, os.DirFS(data)); err != nil {
		t.Fatal(err)
	}
	o.kcoord = o.start(o.serve...)
	for id := range versions { // transactions that the snapshot lacks
		write(producers[id], 0)
		commit(producers[id])
		producers[id] = begin(id)
		write(producers[id], 0)
		commit(producers[id])
		write(producers[id], 1)
	}
	r.stable(admin, map[int32]int64{1: 0})
	o.kcoord.Kill()
	if err := os.RemoveAll(data); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(snapshot, data); err != nil {
		t.Fatal(err)
	}
	o.kcoord = o.start(o.serve...)
	r.ended(admin, "records") // waits until no transaction is open
	for id, c := range producers {
		if err := c.EndTransaction(t.Context(), kgo.TryCommit); err == nil {
			t.Errorf("%s: committed a transaction that the coordinator does not know", id)
		}
		was, _, _ := c.ProducerID(t.Context())
		heir := begin(id)
		write(heir, 2)
		commit(heir)
		if is, _, err := heir.ProducerID(t.Context()); err != nil || is == was {
			t.Errorf("%s: producer id %d after %d: %v", id, is, was, err)
		}
	}
	if got := r.readCommitted("records", r.ended(admin, "records")); len(got) != 1 || got["x"] != 8 {
		t.Errorf("committed records are %v", got)
	}
	o.kcoord.stop()
}

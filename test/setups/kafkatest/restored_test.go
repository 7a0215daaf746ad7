//go:build kafka

package kafkatest

import (
	"fmt"
	"os"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// TestRestoredSnapshot restores kcoord's volume from a snapshot while the producers and the broker continue. Open
// transactions must wait for the operator, their producers must not be able to commit anything more, and the next producer of each
// transactional id must work immediately.
func TestRestoredSnapshot(t *testing.T) {
	s := startSidecar(t)
	topic := s.newTopic("records")
	newProducer := func(id string) *kgo.Client {
		return s.Franz(t, kgo.TransactionalID(id), transactionVersions[id], noTimeout)
	}
	var committed []string
	commit := func(producer *kgo.Client, partition int32) {
		t.Helper()
		begin(t, producer, topic.Name, partition, "committed")
		end(t, producer, kgo.TryCommit)
		committed = append(committed, "committed")
	}
	producers := map[string]*kgo.Client{}
	for id := range transactionVersions {
		producers[id] = newProducer(id)
		commit(producers[id], 0)
	}
	s.Kill()
	snapshot := t.TempDir()
	rig.Check(t, os.CopyFS(snapshot, os.DirFS(s.Data())))
	s.Start()
	for id := range transactionVersions { // transactions that the snapshot lacks
		commit(producers[id], 0)
		producers[id] = newProducer(id)
		commit(producers[id], 0)
		begin(t, producers[id], topic.Name, 1, "open")
	}
	awaitStableOffsets(t, s.Franz(t), topic.Name, map[int32]int64{1: 0})

	s.LoseDisk()
	rig.Check(t, os.CopyFS(s.Data(), os.DirFS(snapshot)))
	s.Start()
	out, err := s.Admin("txns", "abort", "--in-doubt", "--yes")
	rig.Expect(t, fmt.Sprint(out, err), fmt.Sprintf(`Aborted %d transactions\.`, len(producers)), "<nil>$")
	expectCommitted(t, topic, committed...)
	for id, producer := range producers {
		if producer.EndTransaction(t.Context(), kgo.TryCommit) == nil {
			t.Errorf("%s: committed a transaction that the coordinator does not know", id)
		}
		before, _, _ := producer.ProducerID(t.Context())
		next := newProducer(id)
		commit(next, 2)
		if after, _, err := next.ProducerID(t.Context()); err != nil || after == before {
			t.Errorf("%s: producer id %d after %d: %v", id, after, before, err)
		}
	}
	expectCommitted(t, topic, committed...)
}

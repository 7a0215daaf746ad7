package offsets

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/logdir"
	txnstate "github.com/kcoord/kcoord/coordinator/txn/state"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
	"github.com/kcoord/kcoord/txnlog"
)

// segment collects batches with one record each.
type segment struct {
	data      []byte
	next      int64
	partition int
}

func (s *segment) add(txn storage.Txn, key, value []byte, timestamp int64) {
	var b recordbatch.Builder
	b.Reset(s.next, txn)
	b.Append(key, value, timestamp)
	s.data, s.next = append(s.data, b.Finish()...), s.next+1
}

func (s *segment) commit(txn storage.Txn, offset, timestamp int64) {
	key, _ := (&groupmeta.OffsetCommitKey{Group: "g", Topic: "t"}).AppendTo(nil)
	value, _ := (&groupmeta.OffsetCommitValue{Offset: offset, CommitTimestamp: timestamp}).AppendTo(nil, 3)
	s.add(txn, key, value, timestamp)
}

func (s *segment) save(t *testing.T, root, topic string) {
	folder := filepath.Join(root, fmt.Sprint(topic, "-", s.partition))
	if err := errors.Join(os.Mkdir(folder, 0o755), os.WriteFile(filepath.Join(folder, "00000000000000000000.log"), s.data, 0o644)); err != nil {
		t.Fatal(err)
	}
}

func TestRescueCompletesOnlyDecidedCommits(t *testing.T) {
	const written = 5000 // the time of the pending offset, which has the producer epoch 3
	for name, tc := range map[string]struct {
		statuses       []txnstate.Status
		epoch, version int16
		decided        int64
		partition      int32
		want           int64
	}{
		"open":                            {[]txnstate.Status{txnstate.Ongoing}, 3, 0, written, 0, 10},
		"aborting":                        {[]txnstate.Status{txnstate.PrepareAbort}, 3, 0, written, 0, 10},
		"committing":                      {[]txnstate.Status{txnstate.Ongoing, txnstate.PrepareCommit}, 3, 0, written - 50, 0, 20},
		"committing, version 2":           {[]txnstate.Status{txnstate.PrepareCommit}, 4, 2, 0, 0, 20},
		"open after a commit":             {[]txnstate.Status{txnstate.PrepareCommit, txnstate.CompleteCommit, txnstate.Ongoing}, 3, 0, written, 0, 10},
		"an earlier commit":               {[]txnstate.Status{txnstate.PrepareCommit}, 3, 0, written - 1000, 0, 10},
		"an earlier commit, version 2":    {[]txnstate.Status{txnstate.PrepareCommit}, 3, 2, written, 0, 10},
		"a commit without this partition": {[]txnstate.Status{txnstate.PrepareCommit}, 3, 0, written, 1, 10},
	} {
		var offsets, txns segment
		offsets.commit(storage.Txn{}, 10, 0)
		offsets.commit(storage.Txn{Producer: 7, Epoch: 3, Kind: storage.Pending}, 20, written)
		for _, status := range tc.statuses {
			v := txnlog.NewTransactionLogValue()
			v.ProducerID, v.ProducerEpoch, v.TransactionStatus = 7, tc.epoch, int8(status)
			v.ClientTransactionVersion, v.TransactionLastUpdateTimestampMs = tc.version, tc.decided
			v.TransactionPartitions = []txnlog.PartitionsSchema{{Topic: logdir.OffsetsTopic, PartitionIds: []int32{tc.partition}}}
			key, _ := (&txnlog.TransactionLogKey{TransactionalID: "id"}).AppendTo(nil)
			value, _ := v.AppendTo(nil, 1)
			txns.add(storage.Txn{}, key, value, tc.decided)
		}
		root := t.TempDir()
		offsets.save(t, root, logdir.OffsetsTopic)
		txns.save(t, root, logdir.TransactionsTopic)
		folders, _ := cli.OpenFolders([]string{root})
		r := &rescue{Folders: folders, selected: func(string) bool { return true }}
		if err := r.read(t.Context()); err != nil {
			t.Fatal(err)
		}
		if g := r.groups["g"]; g.offsets[entity.PartitionOf("t", 0)].offset != tc.want || g.hasOpen != (tc.want == 10) {
			t.Errorf("%s: rescued %+v, want the offset %d", name, g, tc.want)
		}
	}
}

func rescueAll(t *testing.T, root string) *rescue {
	t.Helper()
	folders, err := cli.OpenFolders([]string{root})
	if err != nil {
		t.Fatal(err)
	}
	r := &rescue{Folders: folders, selected: func(string) bool { return true }, skipCorrupt: true}
	if err := r.read(t.Context()); err != nil {
		t.Fatal(err)
	}
	return r
}

func TestSkippedAbortMarkerCommitsNothing(t *testing.T) {
	var s segment
	mark := func(kind storage.TxnKind) {
		key, value := []byte{0, 0, 0, 0}, []byte{0, 0, 0, 0, 0, 0}
		if kind == storage.Commit {
			key[3] = 1
		}
		s.add(storage.Txn{Producer: 7, Kind: kind}, key, value, 0)
	}
	s.commit(storage.Txn{}, 10, 0)
	s.commit(storage.Txn{Producer: 7, Kind: storage.Pending}, 20, 0)
	mark(storage.Abort)
	s.data[len(s.data)-2] ^= 1
	mark(storage.Commit) // of the next transaction
	root := t.TempDir()
	s.save(t, root, logdir.OffsetsTopic)
	if got := rescueAll(t, root).groups["g"].offsets[entity.PartitionOf("t", 0)].offset; got != 10 {
		t.Fatalf("rescued the offset %d, want 10", got)
	}
}

func TestGroupInTwoPartitionsKeepsItsLatestCommits(t *testing.T) {
	for _, times := range [][2]int64{{1000, 2000}, {2000, 1000}} {
		root := t.TempDir()
		for partition, committed := range times {
			s := segment{partition: partition}
			s.commit(storage.Txn{}, committed, committed)
			s.save(t, root, logdir.OffsetsTopic)
		}
		if got := rescueAll(t, root).groups["g"].offsets[entity.PartitionOf("t", 0)].offset; got != 2000 {
			t.Errorf("commits at %v: rescued the offset %d, want 2000", times, got)
		}
	}
}

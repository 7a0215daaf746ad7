package upgrade_test

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/txnlog"
)

// checkRewritten checks that the target can read every record in the log, and that the value of every key is the one
// that metadataversion.Rewriter makes from the old value.
func checkRewritten(t testing.TB, b compactorBackend, to metadataversion.Target, before map[string]storedRecord) {
	t.Helper()
	reader, ours, rw := metadataversion.ReaderOf(to.Release), metadataversion.KcoordReader(), metadataversion.NewRewriter(to)
	eachShard(func(log metadataversion.Log, id storage.ShardID) {
		l, err := b.Open(id, func(storage.Offset, error) {})
		if err != nil {
			t.Fatal(err)
		}
		err = l.Read(0, func(at storage.Offset, r storage.Record) error {
			if r.Txn.Kind.Control() {
				return nil
			}
			o := reader.Read(log, r.Key, r.Value)
			tombstone := r.Value == nil && o == metadataversion.Skipped // a skipped tombstone is harmless
			if o != metadataversion.Read && !tombstone && (o != metadataversion.Skipped || ours.Read(log, r.Key, r.Value) != metadataversion.Skipped) {
				t.Errorf("to %s: shard %d, offset %d: %x=%x: %s", to, id, at, r.Key, r.Value, o)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	})
	after := latestRecords(t, b)
	for key, was := range before {
		want := was.Value
		res := rw.Rewrite(nil, was.log, was.Key, was.Value)
		switch res.Action {
		case metadataversion.Replace:
			want = res.Value
		case metadataversion.Delete:
			want = nil
		}
		got, has := after[key]
		if kind, _ := groupmeta.TypeOfKey(was.Key); was.log == metadataversion.GroupLog && kind == groupmeta.TypeGroupMetadata && (want != nil) == has {
			continue // the group changes when the sessions of its members end
		}
		if was.log == metadataversion.GroupLog && !has && hasShortSession(was.Record) {
			continue // the member has timed out
		}
		if was.log == metadataversion.TransactionsLog && isDecided(was.Value) && (want != nil) == has {
			continue // the transaction ends when its markers are written
		}
		if has != (want != nil) || !bytes.Equal(got.Value, want) {
			t.Errorf("to %s: %x is %x, want %x", to, was.Key, got.Value, want)
		}
	}
}

// hasShortSession reports whether a record is a classic member of a consumer group whose own session timeout may end
// during a test.
func hasShortSession(r storage.Record) bool {
	if kind, _ := groupmeta.TypeOfKey(r.Key); kind != groupmeta.TypeConsumerGroupMemberMetadata {
		return false
	}
	v := groupmeta.NewConsumerGroupMemberMetadataValue()
	_, err := v.Decode(r.Value)
	c := v.ClassicMemberMetadata
	return err == nil && c != nil && len(c.SupportedProtocols) > 0 && c.SessionTimeoutMs < 3600_000
}

// isDecided reports whether a transaction waits for its markers.
func isDecided(value []byte) bool {
	var v txnlog.TransactionLogValue
	if _, err := v.Decode(value); err != nil {
		return false
	}
	const prepareCommit, prepareAbort = 2, 3
	return v.TransactionStatus == prepareCommit || v.TransactionStatus == prepareAbort
}

// latestRecords returns the latest record of every key, without tombstones.
func latestRecords(t testing.TB, b storage.Compactor) map[string]storedRecord {
	t.Helper()
	all := map[string]storedRecord{}
	eachShard(func(log metadataversion.Log, id storage.ShardID) {
		err := b.Latest(id, func(_ storage.Offset, r storage.Record) error {
			if r.Value != nil {
				all[fmt.Sprint(id, " ", string(r.Key))] = storedRecord{log, storage.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}}
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	})
	return all
}

// logLines returns a line for each record of all logs and of the ledger. Each line contains the complete record.
func logLines(t testing.TB, b storage.Backend) []string {
	t.Helper()
	var all []string
	ids := []storage.ShardID{upgrade.LedgerShard}
	eachShard(func(_ metadataversion.Log, id storage.ShardID) { ids = append(ids, id) })
	for _, id := range ids {
		l, err := b.Open(id, func(storage.Offset, error) {})
		if err == nil {
			err = l.Read(0, func(at storage.Offset, r storage.Record) error {
				all = append(all, fmt.Sprintf("%d/%d %x=%x %d %v", id, at, r.Key, r.Value, r.Time.UnixMilli(), r.Txn))
				return nil
			})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// checkSameLog checks that both logs have the same bytes. It ignores new records of groups whose members left.
func checkSameLog(t testing.TB, got, want []string) {
	t.Helper()
	got = slices.DeleteFunc(got, func(line string) bool {
		return !slices.Contains(want, line) && strings.Contains(line, " 0002")
	})
	if !slices.Equal(got, want) {
		t.Errorf("the log was\n%s\nand is\n%s", strings.Join(want, "\n"), strings.Join(got, "\n"))
	}
}

// readReport counts the losses in a report, and checks that every line is complete and every record is listed once.
func readReport(t *testing.T, path string) map[string]int64 {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	lost, seen := map[string]int64{}, map[string]bool{}
	for line := range strings.Lines(string(text)) {
		l, err := upgrade.ReadLoss(line)
		if err != nil || !strings.HasSuffix(line, "\n") || l.Value == nil {
			t.Fatalf("%q: %v", line, err)
		}
		record := fmt.Sprint(l.Log, l.Partition, l.Offset)
		if seen[record] {
			t.Errorf("listed twice: %s", line)
		}
		seen[record] = true
		upgrade.Count(lost, l)
	}
	return lost
}

// checkLosses compares numbers of losses. It leaves out groups and transactions, which may change during the test.
func checkLosses(t *testing.T, got, want map[string]int64) {
	t.Helper()
	for what, n := range want {
		if got[what] != n && !strings.HasPrefix(what, "GroupMetadataValue ") && !strings.HasPrefix(what, "TransactionLogValue ") {
			t.Errorf("%s: %d records are lost, not %d", what, got[what], n)
		}
	}
}

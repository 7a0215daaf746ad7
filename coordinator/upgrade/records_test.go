package upgrade_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/codec/recordbin/recordtest"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/txnlog"
)

// storedRecord is a record and the log that it belongs to.
type storedRecord struct {
	log metadataversion.Log
	storage.Record
}

// fixtures returns a sample of Kafka's records. With every=10, it returns each tenth record. Each has its own group or
// transactional id, so that none replaces another.
func fixtures(t testing.TB, every int) []storedRecord {
	t.Helper()
	return fixturesWhere(t, func(i int, _ *recordtest.Line) bool { return i%every == 0 })
}

func fixturesWhere(t testing.TB, wanted func(i int, l *recordtest.Line) bool) []storedRecord {
	t.Helper()
	lines := recordtest.All(t)
	var all []storedRecord
	for i := range lines {
		l := &lines[i]
		if !wanted(i, l) {
			continue
		}
		log := metadataversion.GroupLog
		if l.TransactionLog() {
			log = metadataversion.TransactionsLog
		}
		record, key := l.Bytes(t)
		if key == nil {
			key, record = record, nil
		}
		if l.Case == "tombstone" {
			record = nil
		}
		all = append(all, storedRecord{log, storage.Record{Key: withOwnID(log, key, i), Value: record, Time: time.UnixMilli(1e12)}})
	}
	return all
}

// oneFixtureOfEach returns one record for each type, version and kind of damage. It returns only one for each type of
// consumer, share and streams groups, because a downgrade deletes or keeps all records of such a type.
func oneFixtureOfEach(t testing.TB) []storedRecord {
	t.Helper()
	type sort struct {
		typ     string
		version int16
		what    string
	}
	seen, kinds := map[sort]bool{}, map[string]int{}
	return fixturesWhere(t, func(_ int, l *recordtest.Line) bool {
		s := sort{l.Type, l.Version, l.Case}
		if kinds[l.Type] > 0 && (strings.HasPrefix(l.Type, "Consumer") || strings.HasPrefix(l.Type, "Share") || strings.HasPrefix(l.Type, "Streams")) || seen[s] {
			return false
		}
		seen[s] = true
		kinds[l.Type]++
		return true
	})
}

// withOwnID replaces the group or transactional id in a key.
func withOwnID(log metadataversion.Log, key []byte, i int) []byte {
	if log == metadataversion.TransactionsLog {
		if _, err := txnlog.DecodeKey(key); err == nil {
			key, _ = (&txnlog.TransactionLogKey{TransactionalID: fmt.Sprint("x", i)}).AppendTo(nil)
		}
		return key
	}
	k, err := groupmeta.DecodeKey(key)
	if err != nil {
		return key
	}
	field := reflect.ValueOf(k).Elem().Field(0)
	field.SetString(fmt.Sprintf("g%d", i))
	own, err := k.AppendTo(nil)
	if err != nil {
		return key
	}
	return own
}

// appendInTurn distributes records over the shards.
func appendInTurn(t testing.TB, b storage.Backend, recs []storedRecord) {
	t.Helper()
	eachShard(func(log metadataversion.Log, id storage.ShardID) {
		var records []storage.Record
		for i, r := range recs {
			if r.log == log && storage.ShardID(i%testShards) == id%coordinator.TxnShards {
				records = append(records, r.Record)
			}
		}
		appendRecords(t, b, id, records)
	})
}

func appendRecords(t testing.TB, b storage.Backend, id storage.ShardID, records []storage.Record) {
	t.Helper()
	durable := make(chan storage.Offset, 1000)
	log, err := b.Open(id, func(end storage.Offset, _ error) { durable <- end })
	if err == nil {
		err = log.Append(records)
	}
	if err != nil {
		t.Fatal(err)
	}
	for len(records) > 0 && <-durable < log.End() {
	}
}

// fillBackend finalizes a version in an empty backend and appends records. It also appends an offset of a committed
// transaction, and one of an aborted transaction.
func fillBackend(t testing.TB, b storage.Backend, from metadataversion.Version, recs []storedRecord) {
	t.Helper()
	at := upgrade.Finalized{Version: from, Levels: metadataversion.Defaults(from), Epoch: 5}
	if err := upgrade.WriteLedger(b, at); err != nil {
		t.Fatal(err)
	}
	appendInTurn(t, b, recs)
	v := groupmeta.NewOffsetCommitValue()
	v.Offset, v.LeaderEpoch, v.TopicID[0] = 7, 3, 1
	value, err := v.AppendTo(nil, 4)
	if err != nil {
		t.Fatal(err)
	}
	for producer, kind := range map[int64]storage.TxnKind{1: storage.Commit, 2: storage.Abort} {
		k := groupmeta.OffsetCommitKey{Group: fmt.Sprint("of producer ", producer), Topic: "t"}
		key, err := k.AppendTo(nil)
		if err != nil {
			t.Fatal(err)
		}
		ck, cv := storage.AppendControl(nil, nil, kind, 1)
		appendRecords(t, b, 0, []storage.Record{
			{Key: key, Value: value, Time: time.UnixMilli(1e12), Txn: storage.Txn{Producer: producer, Kind: storage.Pending}},
			{Key: ck, Value: cv, Time: time.UnixMilli(1e12), Txn: storage.Txn{Producer: producer, Kind: kind}},
		})
	}
}

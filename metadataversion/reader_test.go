package metadataversion

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/codec/recordbin/recordtest"
	"github.com/kcoord/kcoord/txnlog"
)

// stored is a record in a test store.
type stored struct {
	log        Log
	key, value []byte
	line       *recordtest.Line // nil if the test made the record
}

// lines returns Kafka's fixtures as records. A fixture is a key or a value; the missing half is added.
func lines(t testing.TB) []stored {
	t.Helper()
	all := recordtest.All(t)
	var records []stored
	for i := range all {
		l := &all[i]
		r := stored{line: l}
		if l.TransactionLog() {
			r.log = TransactionsLog
		}
		record, key := l.Bytes(t)
		switch {
		case l.Case == "tombstone" && key != nil:
			r.key = key
		case l.Case == "tombstone" || key == nil:
			r.key = record
		default:
			r.key, r.value = key, record
		}
		records = append(records, r)
	}
	return records
}

func releaseOf(t testing.TB, s string) Release {
	t.Helper()
	to, err := ParseTarget(s)
	if err != nil {
		t.Fatal(err)
	}
	return to.Release
}

// TestReaderMatchesKafka440 compares each fixture with what Kafka 4.4.0 did.
func TestReaderMatchesKafka440(t *testing.T) {
	reader, kcoord := ReaderOf(releaseOf(t, "4.4.0")), KcoordReader()
	for _, r := range lines(t) {
		want := Read
		switch k := r.line.Kafka; {
		case k.Outcome == recordtest.Ignored, k.TransactionLogRead.Outcome == recordtest.Ignored:
			want = Skipped
		case k.Outcome == recordtest.Exception && r.log == GroupLog:
			want = FailedPartition
		case k.TransactionLogRead.Outcome == recordtest.Exception, k.Outcome == recordtest.Exception:
			want = PartialPartition
		}
		if got := reader.Read(r.log, r.key, r.value); got != want {
			t.Errorf("%s: %s, Kafka 4.4.0: %s", r.line.Raw, got, want)
		}
		if got := kcoord.Read(r.log, r.key, r.value); got > Quarantined || got == Quarantined && want == Read && r.log == GroupLog {
			t.Errorf("%s: kcoord: %s, Kafka 4.4.0: %s", r.line.Raw, got, want)
		}
	}
}

// TestReaderMatchesKafka391 compares each fixture with Kafka 3.9.1's Scala coordinators, which are its default. They
// know record types 0 to 2 and skip all others.
func TestReaderMatchesKafka391(t *testing.T) {
	type verdict struct{ Outcome, Exception, Message string }
	reader := ReaderOf(releaseOf(t, "3.9.1"))
	compared := 0
	for _, r := range lines(t) {
		var line struct {
			Kafka391 json.RawMessage `json:"kafka391"`
		}
		if err := json.Unmarshal(r.line.Raw, &line); err != nil {
			t.Fatal(err)
		}
		if len(line.Kafka391) == 0 { // the fixtures in testdata have no results of 3.9.1
			continue
		}
		scala := verdict{Outcome: r.line.Kafka.Outcome}
		var by struct{ GroupMetadataManager, TransactionLog *verdict }
		if json.Unmarshal(line.Kafka391, &by) == nil {
			for _, v := range []*verdict{by.GroupMetadataManager, by.TransactionLog} {
				if v != nil {
					scala = *v
				}
			}
		}
		if by.TransactionLog == nil && r.log == TransactionsLog && r.line.Kafka.TransactionLogRead.Outcome != "" {
			scala.Outcome = r.line.Kafka.TransactionLogRead.Outcome
		}
		typ, err := groupmeta.TypeOfKey(r.key)
		if r.log == GroupLog && (err != nil || typ > 2) {
			continue // for such records, the fixture has the verdict of the new coordinator
		}
		if scala.Exception == "java.lang.AssertionError" || strings.Contains(scala.Message, "cannot be added to group") {
			continue // Kafka refused contradictory members, which is not a decoding error
		}
		if strings.Contains(r.line.Note, "size ") || strings.Contains(r.line.Note, "tag count 2^32-1") {
			continue // 3.9.1 uses the size of a tagged field, and later releases use its type; a rewrite corrects the size
		}
		compared++
		got := reader.Read(r.log, r.key, r.value)
		want := scala.Outcome == recordtest.Decoded || scala.Outcome == recordtest.Tombstone
		skipped := scala.Outcome == recordtest.Ignored
		if skipped != (got == Skipped) || !skipped && want != (got == Read) {
			t.Errorf("%s\n%s, Kafka 3.9.1: %+v", r.line.Raw, got, scala)
		}
	}
	t.Logf("%d lines compared", compared)
}

// TestKIP915 reads newer records with older readers: a) an unknown record type, b) an unknown value version, c) unknown
// tagged fields. Kafka's releases must give the results of KIP-915, as far as they follow it. kcoord has its own
// expected results.
func TestKIP915(t *testing.T) {
	newIn39 := ReaderOf(releaseOf(t, "3.9.1")) // with group.coordinator.new.enable
	newIn39.highest[ConsumerGroups] = 0
	newIn39.unknownVersion[GroupLog], newIn39.damaged[GroupLog] = Misread, FailedPartition
	readers := []struct {
		name string
		Reader
	}{
		{"3.3.2", ReaderOf(releaseOf(t, "3.3.2"))}, // before KIP-915
		{"3.3.3", ReaderOf(releaseOf(t, "3.3.3"))}, // with KIP-915 and Scala coordinators
		{"3.9.1", ReaderOf(releaseOf(t, "3.9.1"))},
		{"3.9.1 new", newIn39},
		{"4.0.0", ReaderOf(releaseOf(t, "4.0.0"))},
		{"4.4.0", ReaderOf(releaseOf(t, "4.4.0"))}, // after KIP-915
		{"kcoord", KcoordReader()},
	}
	offsetKey := must((&groupmeta.OffsetCommitKey{Group: "g", Topic: "t", Partition: 1}).AppendTo(nil))
	groupKey := must((&groupmeta.GroupMetadataKey{Group: "g"}).AppendTo(nil))
	consumerKey := must((&groupmeta.ConsumerGroupMetadataKey{Group: "g"}).AppendTo(nil))
	txnKey := must((&txnlog.TransactionLogKey{TransactionalID: "x"}).AppendTo(nil))
	offset := func(version int16, id byte, unknown string) []byte {
		v := groupmeta.NewOffsetCommitValue()
		v.Offset, v.LeaderEpoch = 7, 3
		v.TopicID[0], v.UnknownTags = id, groupmeta.UnknownTags(unknown)
		return must(v.AppendTo(nil, version))
	}
	txn := func(version int16, next int64, unknown string) []byte {
		v := txnlog.NewTransactionLogValue()
		v.NextProducerID, v.UnknownTags = next, txnlog.UnknownTags(unknown)
		return must(v.AppendTo(nil, version))
	}
	const R, S, M, Q, P, E, F = Read, Skipped, Misread, Quarantined, PartialPartition, EmptyPartition, FailedPartition
	const tag9 = "\x09\x01\x00"
	for _, c := range []struct {
		name       string
		log        Log
		key, value []byte
		want       [7]Outcome
	}{
		{"3.3 offset", GroupLog, offsetKey, offset(3, 0, ""), [7]Outcome{R, R, R, R, R, R, R}},
		{"3.3 transaction", TransactionsLog, txnKey, txn(0, -1, ""), [7]Outcome{R, R, R, R, R, R, R}},
		{"2.0 offset", GroupLog, offsetKey, offset(1, 0, ""), [7]Outcome{R, R, R, R, R, R, R}},
		{"0.8.2 offset", GroupLog, append([]byte{0, 0}, offsetKey[2:]...), offset(0, 0, ""), [7]Outcome{R, R, R, R, R, R, R}},
		{"3.9 offset under a 0.8.2 key", GroupLog, append([]byte{0, 0}, offsetKey[2:]...), offset(3, 0, ""), [7]Outcome{R, R, R, R, F, F, Q}},

		{"a 4.0 consumer group", GroupLog, consumerKey, must((&groupmeta.ConsumerGroupMetadataValue{}).AppendTo(nil, 0)), [7]Outcome{E, S, S, R, R, R, R}},
		{"a tombstone of one", GroupLog, consumerKey, nil, [7]Outcome{E, S, S, R, R, R, R}},
		{"a unknown to all", GroupLog, []byte{0, 99, 1, 2}, []byte{0, 0}, [7]Outcome{E, S, S, S, S, S, S}},
		{"a transaction log", TransactionsLog, []byte{0, 1, 1, 2}, []byte{0, 0}, [7]Outcome{P, S, S, S, S, S, S}},

		{"b 4.1 offset", GroupLog, offsetKey, offset(4, 0, ""), [7]Outcome{E, R, R, R, R, R, R}},
		{"b later offset", GroupLog, offsetKey, offset(5, 0, ""), [7]Outcome{E, E, E, M, F, F, R}},
		{"b later offset in another layout", GroupLog, offsetKey, []byte{0, 5, 1, 2, 3}, [7]Outcome{E, E, E, F, F, F, Q}},
		{"b flexible group", GroupLog, groupKey, must(groupmeta.NewGroupMetadataValue().AppendTo(nil, 4)), [7]Outcome{E, R, R, R, R, R, R}},
		{"b 4.0 transaction", TransactionsLog, txnKey, txn(1, 5, ""), [7]Outcome{P, R, R, R, R, R, R}},
		{"b later transaction", TransactionsLog, txnKey, txn(2, 5, ""), [7]Outcome{P, P, P, P, S, S, R}},

		{"c topic id", GroupLog, offsetKey, offset(4, 1, ""), [7]Outcome{E, R, R, R, R, R, R}},
		{"c unknown tag", GroupLog, offsetKey, offset(4, 1, tag9), [7]Outcome{E, R, R, R, R, R, R}},
		{"c unknown tag of a transaction", TransactionsLog, txnKey, txn(1, 5, tag9), [7]Outcome{P, R, R, R, R, R, R}},
	} {
		for i, r := range readers {
			if got := r.Read(c.log, c.key, c.value); got != c.want[i] {
				t.Errorf("%s read by %s: %s, want %s", c.name, r.name, got, c.want[i])
			}
		}
	}
}

// TestUnknownTagsAreWrittenBack checks that kcoord keeps unknown tagged fields. TestKIP915 checks only that it can read
// them.
func TestUnknownTagsAreWrittenBack(t *testing.T) {
	v := groupmeta.NewOffsetCommitValue()
	v.TopicID[3], v.UnknownTags = 4, groupmeta.UnknownTags("\x09\x01\x00")
	value := must(v.AppendTo(nil, 4))
	var got groupmeta.OffsetCommitValue
	if _, err := got.Decode(value); err != nil {
		t.Fatal(err)
	}
	if back := must(got.AppendTo(nil, 4)); !bytes.Equal(back, value) {
		t.Errorf("%x became %x", value, back)
	}
}

func must(b []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return b
}

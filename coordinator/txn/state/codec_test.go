package state

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/internal/codec/recordbin"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/txnlog"
)

// fixture is a record from txnlog's fixtures, and the result of reading it with Kafka 4.4.0.
type fixture struct {
	Type, Hex, Key, Case, Note string
	Kafka                      struct {
		TransactionLogRead struct{ Outcome string }
	}
}

func fixtures(t *testing.T) (fs []fixture) {
	raw, err := os.ReadFile("../../../txnlog/testdata/records.jsonl")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(raw)) {
		var f fixture
		if err := json.Unmarshal([]byte(line), &f); err != nil {
			t.Fatal(err)
		}
		fs = append(fs, f)
	}
	return fs
}

func unhex(t *testing.T, s string) []byte {
	b, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// TestRecordsOfKafka reads records of all versions. Records that Kafka can read must be readable. Records that make
// Kafka fail must quarantine their id.
func TestRecordsOfKafka(t *testing.T) {
	var problems int
	c := &Codec{Unreadable: func(string, []byte, error) { problems++ }}
	seen := map[Kind]int{}
	for _, f := range fixtures(t) {
		if f.Type != "TransactionLogValue" || f.Key == "" {
			continue
		}
		key, value := unhex(t, f.Key), unhex(t, f.Hex)
		before := problems
		r := c.Decode(storage.Record{Key: key, Value: value})
		seen[r.Kind]++
		outcome := f.Kafka.TransactionLogRead.Outcome
		if r.Problem != nil && strings.Contains(r.Problem.Error(), "status 6") {
			outcome = "exception" // Kafka fails later, when the id is used
		}
		switch {
		case outcome == "decoded" && r.Kind != KindTxn, outcome == "exception" && r.Kind != KindUnreadable:
			t.Errorf("%s: Kafka: %s; read as %d: %v %v", f.Note, outcome, r.Kind, r.Txn, r.Problem)
		case (r.Kind == KindUnreadable) != (problems > before):
			t.Errorf("%s: Unreadable was not called for exactly the unreadable records", f.Note)
		}
		k, v, tombstone := c.Append(nil, nil, &r)
		if r.Kind == KindUnreadable && (!bytes.Equal(k, key) || !bytes.Equal(v, value) || tombstone) {
			t.Errorf("%s: the unreadable record is not written back unchanged: %x=%x", f.Note, k, v)
		}
		if r.Kind == KindTxn {
			if again := c.Decode(storage.Record{Key: k, Value: v}); again.ID != r.ID || !reflect.DeepEqual(again.Txn, r.Txn) {
				t.Errorf("%s: %+v became %+v", f.Note, r.Txn, again.Txn)
			}
		}
	}
	if seen[KindTxn] < 5 || seen[KindUnreadable] < 5 {
		t.Errorf("too few fixtures: %v", seen)
	}
}

func TestIndex(t *testing.T) {
	key, err := (&txnlog.TransactionLogKey{TransactionalID: "x"}).AppendTo(nil)
	if err != nil {
		t.Fatal(err)
	}
	if id, class := Index(0, key); string(id) != "x" || class != storage.Header {
		t.Errorf("%q, %v", id, class)
	}
	c := &Codec{}
	for _, key := range [][]byte{nil, {}, {0}, {0, 7, 0, 1, 'x'}, key[:len(key)-1]} {
		if id, class := Index(0, key); class != storage.Orphan {
			t.Errorf("%x belongs to %q, class %v", key, id, class)
		}
		r := c.Decode(storage.Record{Key: key, Value: []byte("v")})
		if k, v, _ := c.Append(nil, nil, &r); r.Kind != KindOther || !bytes.Equal(k, key) || string(v) != "v" {
			t.Errorf("%x is not written back unchanged: %+v", key, r)
		}
	}
	r := c.Decode(storage.Record{Key: key, Value: nil})
	if k, v, tombstone := c.Append(nil, nil, &r); !tombstone || !bytes.Equal(k, key) || v != nil || r.ID != "x" {
		t.Errorf("tombstone: %x=%x, %+v", k, v, r)
	}
}

// TestRoundTrip writes random records and reads them again.
func TestRoundTrip(t *testing.T) {
	c := &Codec{}
	rapid.Check(t, func(t *rapid.T) {
		at := func(name string) time.Time { return recordbin.Instant(rapid.Int64Range(-1, 1<<45).Draw(t, name)) }
		x := &Txn{
			Status:    Status(rapid.IntRange(0, 5).Draw(t, "status")),
			Producer:  Producer{ProducerID(rapid.Int64Min(0).Draw(t, "id")), Epoch(rapid.Int16Min(0).Draw(t, "epoch"))},
			Previous:  ProducerID(rapid.Int64Min(-1).Draw(t, "previous")),
			Next:      ProducerID(rapid.Int64Min(-1).Draw(t, "next")),
			NextEpoch: Epoch(rapid.Int16Min(-1).Draw(t, "next epoch")),
			Timeout:   time.Duration(rapid.Int32Min(0).Draw(t, "timeout")) * time.Millisecond,
			Started:   at("started"), Updated: at("updated"),
			Version: rapid.SampledFrom([]int16{0, 1, 2}).Draw(t, "version"),
		}
		if x.Status != Empty {
			var ts []Topic
			for range rapid.IntRange(0, 5).Draw(t, "topics") {
				ts = append(ts, Topic{rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "topic"), rapid.SliceOfN(rapid.Int32Range(0, 9), 1, 5).Draw(t, "partitions")})
			}
			x.Topics = TopicsOf(ts...)
		}
		r := Record{Kind: KindTxn, ID: rapid.String().Draw(t, "transactional id"), Txn: x}
		k, v, _ := c.Append(nil, nil, &r)
		got := c.Decode(storage.Record{Key: k, Value: v})
		if got.ID != strings.ToValidUTF8(r.ID, "\ufffd") || got.Txn.String() != x.String() {
			t.Fatalf("%v became %v", x, got.Txn)
		}
	})
}

// TestTopics compares Topics with sets.
// A topic without partitions is no part of a transaction.
func TestTopics(t *testing.T) {
	draw := func(t *rapid.T, name string) (ts []Topic, set map[string]bool) {
		set = map[string]bool{}
		for range rapid.IntRange(0, 6).Draw(t, name) {
			topic := Topic{rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "topic"), rapid.SliceOfN(rapid.Int32Range(0, 3), 0, 3).Draw(t, "partitions")}
			ts = append(ts, topic)
			for _, p := range topic.Partitions {
				set[topic.Name+string('0'+p)] = true
			}
		}
		return ts, set
	}
	check := func(t *rapid.T, what string, ts Topics, want func(string) bool) {
		n := 0
		for _, name := range []string{"a", "b", "c"} {
			for p := range int32(4) {
				w := want(name + string('0'+p))
				if ts.Has(name, p) != w {
					t.Fatalf("%s: %v: %s-%d is not %t", what, ts, name, p, w)
				}
				if w {
					n++
				}
			}
		}
		empty := slices.ContainsFunc(ts, func(t Topic) bool { return len(t.Partitions) == 0 })
		if ts.Len() != n || !sorted(ts) || empty {
			t.Fatalf("%s: %v has %d of %d", what, ts, ts.Len(), n)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		as, a := draw(t, "a")
		bs, b := draw(t, "b")
		x, y := TopicsOf(as...), TopicsOf(bs...)
		both := func(k string) bool { return a[k] || b[k] }
		check(t, "a", x, func(k string) bool { return a[k] })
		check(t, "with", x.With(y), both)
		check(t, "without", x.Without(y), func(k string) bool { return a[k] && !b[k] })
		contained := true
		for k := range b {
			contained = contained && a[k]
		}
		if x.Contain(y) != contained {
			t.Fatalf("%v contains %v: %t", x, y, !contained)
		}
		check(t, "a after all", x, func(k string) bool { return a[k] })
	})
}

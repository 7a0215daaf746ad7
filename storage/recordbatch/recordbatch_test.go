package recordbatch

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"go.uber.org/goleak"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/internal/codec/recordbin/recordtest"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestGolden decodes batches of real brokers and checks that encoding restores the same bytes.
func TestGolden(t *testing.T) {
	fixtures := recordtest.Fixtures(t)
	files := recordtest.Glob(t, fixtures, "segments/*/__*/*.log")
	batches, records, compressed, old := 0, 0, 0, 0
	for _, name := range files {
		data, err := fs.ReadFile(fixtures, name)
		if err != nil {
			t.Fatal(err)
		}
		for pos := int64(0); pos < int64(len(data)); {
			if data[pos+atMagic] < 2 {
				old++
				break // message formats v0 and v1 are not supported here
			}
			b, err := Parse(data[pos:], pos)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			recs, err := all(&b)
			switch {
			case errors.Is(err, ErrCompressed):
				compressed++
			case err != nil:
				t.Fatalf("%s: %v", name, err)
			default:
				if got := Encode(nil, b.Header, recs); !bytes.Equal(got, b.Bytes()) {
					t.Fatalf("%s at %d: encoded again\n got %x\nwant %x", name, pos, got, b.Bytes())
				}
				kept, err := b.Filter(nil, func(*Record) bool { return true })
				if err != nil || (len(recs) > 0 && !bytes.Equal(kept, b.Bytes())) {
					t.Fatalf("%s at %d: after a filter that keeps all records: %v\n got %x\nwant %x", name, pos, err, kept, b.Bytes())
				}
				batches, records = batches+1, records+len(recs)
			}
			pos += int64(len(b.Bytes()))
		}
	}
	if batches == 0 {
		t.Fatalf("no uncompressed batch in %d segments", len(files))
	}
	t.Logf("%d segments: %d batches with %d records the same, %d compressed, %d older", len(files), batches, records, compressed, old)
}

// TestTransactionBatchesMatchKafka rebuilds each transactional batch and each control batch of a real broker's log from
// its records, and compares the bytes.
func TestTransactionBatchesMatchKafka(t *testing.T) {
	fixtures := recordtest.Fixtures(t)
	files := recordtest.Glob(t, fixtures, "segments/4.4.0/__*/*.log")
	pending, control := 0, 0
	for _, name := range files {
		data, err := fs.ReadFile(fixtures, name)
		if err != nil {
			t.Fatal(err)
		}
		for len(data) > 0 {
			b, err := Parse(data, 0)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			data = data[len(b.Bytes()):]
			if b.Plain() {
				continue
			}
			recs, err := all(&b)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			txn, err := b.Txn(&recs[0])
			if err != nil || b.Plain() != (txn.Kind == storage.Plain) {
				t.Fatalf("%s: %+v is %+v: %v", name, b.Header, txn, err)
			}
			var build Builder
			build.Reset(b.BaseOffset, txn)
			build.h.LeaderEpoch = b.LeaderEpoch // the broker assigns it
			for _, r := range recs {
				key, value := r.Key, r.Value
				if txn.Kind.Control() {
					key, value = storage.AppendControl(nil, nil, txn.Kind, storage.CoordinatorEpoch(r.Value))
					control++
				} else {
					pending++
				}
				build.Append(key, value, r.Timestamp)
			}
			if got := build.Finish(); !bytes.Equal(got, b.Bytes()) {
				t.Fatalf("%s at offset %d:\n got %x\nwant %x", name, b.BaseOffset, got, b.Bytes())
			}
		}
	}
	if pending == 0 || control == 0 {
		t.Fatalf("%d records of transactions, %d control records", pending, control)
	}
}

func all(b *Batch) ([]Record, error) {
	var recs []Record
	it := b.Iter()
	for it.Next() {
		recs = append(recs, it.Record)
	}
	return recs, it.Err()
}

func build(base int64, kvs ...string) []byte {
	var b Builder
	b.Reset(base, storage.Txn{})
	for i := 0; i < len(kvs); i += 2 {
		var v []byte
		if kvs[i+1] != "nil" {
			v = []byte(kvs[i+1])
		}
		b.Append([]byte(kvs[i]), v, 1000+int64(i))
	}
	return b.Finish()
}

func TestBuilder(t *testing.T) {
	data := build(7, "a", "1", "b", "nil", "c", "")
	b, err := Parse(data, 0)
	if err != nil {
		t.Fatal(err)
	}
	recs, err := all(&b)
	if err != nil || len(recs) != 3 {
		t.Fatalf("%v %v", recs, err)
	}
	if recs[1].Value != nil || recs[2].Value == nil || recs[2].Offset != 9 || recs[2].Timestamp != 1004 {
		t.Fatalf("got %+v", recs)
	}
	if b.ProducerID != -1 || b.MaxTimestamp != 1004 || b.NextOffset() != 10 {
		t.Fatalf("got %+v", b.Header)
	}
}

func TestHasSecond(t *testing.T) {
	one := build(7, "a", "1")
	old := make([]byte, atMagic+1) // the shortest message set in an older format
	old[atLength+3] = byte(len(old) - lengthCountsFrom)
	for name, c := range map[string]struct {
		data []byte
		want bool
	}{
		"nothing":             {nil, false},
		"one":                 {one, false},
		"two":                 {slices.Concat(one, one), true},
		"a batch and bytes":   {slices.Concat(one, []byte("more")), false},
		"second is cut off":   {slices.Concat(one, one[:len(one)-1]), false},
		"second is older":     {slices.Concat(one, old), true},
		"first has no length": {slices.Concat(make([]byte, len(one)), one), false},
	} {
		if got := HasSecond(c.data); got != c.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

// TestEmptyBatch parses a batch without records. kfake, the test broker of franz-go, accepts such batches from clients.
func TestEmptyBatch(t *testing.T) {
	b, err := Parse(Encode(nil, Header{BaseOffset: 5, LastOffsetDelta: -1}, nil), 0)
	if err != nil || b.NextOffset() != 5 {
		t.Fatal(b.Header, err)
	}
}

// TestBatchSize compares storage.BatchSize with the size of real batches.
func TestBatchSize(t *testing.T) {
	slow.LimitChecks(t)
	rapid.Check(t, func(t *rapid.T) {
		some := func(what string) []byte {
			size := rapid.SampledFrom([]int{-1, 0, 1, 50, 63, 64, 65, 8191, 8192, 1 << 20}).Draw(t, what)
			if size < 0 {
				return nil
			}
			return make([]byte, size)
		}
		var b Builder
		b.Reset(0, storage.Txn{})
		recs := make([]storage.Record, rapid.SampledFrom([]int{1, 2, 65, 9000}).Draw(t, "records"))
		one := storage.Record{Key: some("key"), Value: some("value")}
		if len(recs) == 9000 && len(one.Key)+len(one.Value) > 1000 {
			one = storage.Record{}
		}
		for i := range recs {
			recs[i] = one
			b.Append(one.Key, one.Value, 1)
		}
		if size := storage.BatchSize(recs); size != b.Len() {
			t.Fatalf("%d records with keys of %d and values of %d bytes: %d, not %d", len(recs), len(one.Key), len(one.Value), size, b.Len())
		}
	})
}

func TestFilterKeepsOffsets(t *testing.T) {
	b, _ := Parse(build(10, "a", "1", "b", "2", "c", "3"), 0)
	data, err := b.Filter(nil, func(r *Record) bool { return r.Offset == 11 })
	if err != nil {
		t.Fatal(err)
	}
	f, err := Parse(data, 0)
	if err != nil {
		t.Fatal(err)
	}
	recs, err := all(&f)
	if err != nil || len(recs) != 1 || recs[0].Offset != 11 || string(recs[0].Key) != "b" {
		t.Fatalf("%+v %v", recs, err)
	}
	if f.BaseOffset != 10 || f.NextOffset() != 13 || f.MaxTimestamp != 1002 {
		t.Fatalf("got %+v", f.Header)
	}
	if none, err := b.Filter(nil, func(*Record) bool { return false }); err != nil || len(none) != 0 {
		t.Fatalf("a filter that keeps nothing returns %d bytes, %v", len(none), err)
	}
}

// TestParseDetectsBitFlips flips each bit. Parse must return an error, except for the two fields that the checksum does
// not cover.
func TestParseDetectsBitFlips(t *testing.T) {
	data := build(3, "key", "value", "other", "nil")
	for i := range data {
		for bit := range 8 {
			bad := bytes.Clone(data)
			bad[i] ^= 1 << bit
			b, err := Parse(bad, 4711)
			if err == nil {
				if i < atLength || i >= atLeaderEpoch && i < atMagic {
					continue // the broker assigns the base offset and the leader epoch, so the checksum does not cover them
				}
				t.Fatalf("bit %d of byte %d flipped without an error: %+v", bit, i, b.Header)
			}
			if !errors.Is(err, storage.ErrCorrupt) || !strings.Contains(err.Error(), "4711") {
				t.Fatalf("byte %d: %v", i, err)
			}
		}
	}
}

func TestParseTruncated(t *testing.T) {
	data := build(3, "key", "value")
	for n := range data {
		if _, err := Parse(data[:n], 9); !errors.Is(err, io.ErrUnexpectedEOF) || !errors.Is(err, storage.ErrCorrupt) {
			t.Fatalf("%d bytes: %v", n, err)
		}
	}
}

// TestParseInvalidContents parses batches with a correct checksum and invalid contents.
func TestParseInvalidContents(t *testing.T) {
	rec := func(off int64, k string) []byte { return appendRecord(nil, 0, 0, off, []byte(k), nil, noHeaders) }
	cases := map[string]struct {
		h    Header
		body []byte
	}{
		"count too high":   {Header{Count: 2, LastOffsetDelta: 1}, rec(0, "a")},
		"count huge":       {Header{Count: 1 << 30, LastOffsetDelta: 1 << 30}, rec(0, "a")},
		"count too low":    {Header{Count: 1, LastOffsetDelta: 1}, append(rec(0, "a"), rec(1, "b")...)},
		"negative count":   {Header{Count: -1}, rec(0, "a")},
		"offsets descend":  {Header{Count: 2, LastOffsetDelta: 1}, append(rec(1, "a"), rec(0, "b")...)},
		"offset past last": {Header{Count: 1}, rec(1, "a")},
		"headers missing":  {Header{Count: 1}, appendRecord(nil, 0, 0, 0, []byte("a"), nil, nil)},
		"headers huge":     {Header{Count: 1}, appendRecord(nil, 0, 0, 0, []byte("a"), nil, []byte{0xfe, 0xff, 0xff, 0xff, 0x0f})},
		"record empty":     {Header{Count: 1}, []byte{0}},
	}
	for name, c := range cases {
		data := append(make([]byte, HeaderSize), c.body...)
		finish(data, &c.h)
		b, err := Parse(data, 12)
		if err == nil {
			_, err = all(&b)
		}
		if !errors.Is(err, storage.ErrCorrupt) || !strings.Contains(err.Error(), "position 12") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAllocations(t *testing.T) {
	var b Builder
	key, value := make([]byte, 40), make([]byte, 60)
	fill := func() []byte {
		b.Reset(5, storage.Txn{})
		for i := range 10 {
			b.Append(key, value, int64(i))
		}
		return b.Finish()
	}
	fill()
	if n := testing.AllocsPerRun(100, func() { fill() }); n != 0 {
		t.Errorf("building a batch allocates %v times", n)
	}
	data := fill()
	if n := testing.AllocsPerRun(100, func() {
		b, err := Parse(data, 0)
		it := b.Iter()
		for it.Next() {
		}
		if err != nil || it.Err() != nil {
			t.Fatal(err, it.Err())
		}
	}); n > 1 { // one allocation is for the batch, which the iterator points to
		t.Errorf("reading a batch allocates %v times", n)
	}
}

func TestRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		nullable := func(name string) []byte {
			if rapid.Bool().Draw(t, name+" nil") {
				return nil
			}
			return rapid.SliceOfN(rapid.Byte(), 0, 200).Draw(t, name)
		}
		h := Header{
			BaseOffset: rapid.Int64Range(0, 1<<60).Draw(t, "base"), LeaderEpoch: rapid.Int32().Draw(t, "epoch"),
			Attributes:    int16(rapid.SampledFrom([]int{0, Transactional, Control | Transactional, DeleteHorizon}).Draw(t, "attributes")),
			BaseTimestamp: rapid.Int64Range(-1, 1<<50).Draw(t, "ts"), MaxTimestamp: rapid.Int64().Draw(t, "max"),
			ProducerID: rapid.Int64().Draw(t, "pid"), ProducerEpoch: rapid.Int16().Draw(t, "pe"), BaseSequence: rapid.Int32().Draw(t, "seq"),
		}
		var recs []Record
		off := h.BaseOffset
		for range rapid.IntRange(0, 20).Draw(t, "n") {
			off += rapid.Int64Range(0, 3).Draw(t, "gap")
			recs = append(recs, Record{Offset: off, Timestamp: rapid.Int64Range(-1, 1<<50).Draw(t, "t"),
				Attributes: rapid.Int8().Draw(t, "a"), Key: nullable("k"), Value: nullable("v"), Headers: noHeaders})
			off++
		}
		h.LastOffsetDelta = int32(off - h.BaseOffset + rapid.Int64Range(0, 3).Draw(t, "tail"))
		data := Encode([]byte("before"), h, recs)[6:]
		b, err := Parse(data, 0)
		if err != nil {
			t.Fatal(err)
		}
		got, err := all(&b)
		if err != nil {
			t.Fatal(err)
		}
		h.Count = int32(len(recs))
		if b.Header != h {
			t.Fatalf("header\n got %+v\nwant %+v", b.Header, h)
		}
		for i := range recs {
			g, w := got[i], recs[i]
			if g.Offset != w.Offset || g.Timestamp != w.Timestamp || g.Attributes != w.Attributes ||
				!bytes.Equal(g.Key, w.Key) || (g.Key == nil) != (w.Key == nil) ||
				!bytes.Equal(g.Value, w.Value) || (g.Value == nil) != (w.Value == nil) {
				t.Fatalf("record %d\n got %+v\nwant %+v", i, g, w)
			}
		}
	})
}

// FuzzParse checks that parsing does not panic, and that decoded records survive encoding.
func FuzzParse(f *testing.F) {
	f.Add(build(0, "a", "1"))
	f.Add(build(7, "a", "1", "b", "nil", "c", ""))
	f.Fuzz(func(t *testing.T, data []byte) {
		// The fuzzer cannot guess checksums, so the test sets them.
		if len(data) >= HeaderSize {
			h := readHeader(data)
			data = bytes.Clone(data)
			finish(data, &h)
		}
		b, err := Parse(data, 0)
		if err != nil {
			return
		}
		recs, err := all(&b)
		if err != nil {
			return
		}
		again, err := Parse(Encode(nil, b.Header, recs), 0)
		if err != nil {
			t.Fatal(err)
		}
		got, err := all(&again)
		if err != nil || len(got) != len(recs) {
			t.Fatalf("%d records became %d: %v", len(recs), len(got), err)
		}
		for i := range got {
			if got[i].Offset != recs[i].Offset || !bytes.Equal(got[i].Key, recs[i].Key) || !bytes.Equal(got[i].Value, recs[i].Value) {
				t.Fatalf("record %d: %+v became %+v", i, recs[i], got[i])
			}
		}
	})
}

func BenchmarkBuild10(b *testing.B) {
	var bl Builder
	key, value := make([]byte, 40), make([]byte, 60)
	b.ReportAllocs()
	for b.Loop() {
		bl.Reset(5, storage.Txn{})
		for i := range 10 {
			bl.Append(key, value, int64(i))
		}
		bl.Finish()
	}
}

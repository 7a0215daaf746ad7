package logtest

import (
	"errors"
	"slices"
	"testing"

	"github.com/kcoord/kcoord/storage"
)

// compactorRecords returns the records for the tests of storage.Compactor: superseded records, a tombstone, orphans, a
// committed record and a pending one. The numbers in the comments are the records' offsets.
func compactorRecords() []storage.Record {
	orphan := storage.Record{Key: []byte{9, 9}, Value: []byte("o1"), Time: rec(storage.Body, "e", "a", "").Time}
	later := orphan
	later.Value = []byte("o2")
	deleted := rec(storage.Body, "e", "b", "")
	deleted.Value = nil
	return []storage.Record{
		rec(storage.Body, "e", "a", "1"), rec(storage.Body, "e", "b", "2"), rec(storage.Header, "e", "h", "3"), orphan, // 0–3
		deleted, rec(storage.Body, "e", "a", "4"), later, // 4–6
		inTxn(7, 1, txnKey("c", "5")), endTxn(7, 1, storage.Commit), inTxn(8, 2, txnKey("a", "6")), // 7–9
	}
}

func expectLatest(t TB, s *Store, want ...string) {
	t.Helper()
	var got []string
	pending := false
	err := s.Backend.(storage.Compactor).Latest(0, func(off storage.Offset, r storage.Record) error {
		if pending && r.Txn.Kind != storage.Pending {
			t.Errorf("%s comes after a pending record", line(off, r))
		}
		pending = pending || r.Txn.Kind == storage.Pending
		got = append(got, line(off, r))
		return nil
	})
	if err != nil {
		t.Fatalf("latest: %v", err)
	}
	slices.Sort(got)
	slices.Sort(want)
	expect(t, "latest", got, want)
}

func lines(recs []storage.Record, plain bool, of ...int) []string {
	var out []string
	for _, i := range of {
		r := recs[i]
		if plain && r.Txn.Kind == storage.Pending && r.Txn.Producer == 7 { // this producer's transaction is committed
			r.Txn = storage.Txn{}
		}
		out = append(out, line(storage.Offset(i), r))
	}
	return out
}

func testLatest(t *testing.T, f Factory) {
	s, recs := f(t), compactorRecords()
	expectLatest(t, s)
	log, d := open(t, s, 0)
	put(t, log, d, recs)
	expectLatest(t, s, lines(recs, true, 2, 4, 5, 6, 7, 9)...)
	stop := errors.New("stop")
	err := s.Backend.(storage.Compactor).Latest(0, func(storage.Offset, storage.Record) error { return stop })
	if !errors.Is(err, stop) {
		t.Errorf("Latest returned %v instead of the visit's error", err)
	}
	skipping, can := s.Backend.(storage.SkippingCompactor)
	if !can {
		return
	}
	put(t, log, d, []storage.Record{{Key: []byte{9, 8}, Value: []byte{}}, {Key: []byte{9, 9, 1}, Value: []byte{}}, {Key: []byte{9, 10}, Value: []byte{}}}) // 10–12
	var got []storage.Offset
	err = skipping.LatestExcept(0, []byte{9, 9}, func(at storage.Offset, _ storage.Record) error { got = append(got, at); return nil })
	slices.Sort(got)
	if err != nil || !slices.Equal(got, []storage.Offset{2, 4, 5, 7, 9, 10, 12}) {
		t.Errorf("LatestExcept visits the offsets %v: %v", got, err)
	}
}

// testPurge checks that Purge removes superseded records and the selected tombstones from the log. Latest must still
// return all other records.
func testPurge(t *testing.T, f Factory) {
	s, recs := f(t), compactorRecords()
	log, d := open(t, s, 0)
	put(t, log, d, recs)
	compactor := s.Backend.(storage.Compactor)
	if err := compactor.Purge(0, func([]byte) bool { return false }); err != nil {
		t.Fatal(err)
	}
	expectRead(t, log, 0, lines(recs, false, 2, 4, 5, 6, 7, 8, 9)...)
	if err := compactor.Purge(0, func(key []byte) bool { return string(key) == string(recs[4].Key) }); err != nil {
		t.Fatal(err)
	}
	expectRead(t, log, 0, lines(recs, false, 2, 5, 6, 7, 8, 9)...)
	expectLatest(t, s, lines(recs, true, 2, 5, 6, 7, 9)...)
	put(t, log, d, []storage.Record{rec(storage.Body, "e", "b", "7")})
	expectLatest(t, s, append(lines(recs, true, 2, 5, 6, 7, 9), line(10, rec(storage.Body, "e", "b", "7")))...)
}

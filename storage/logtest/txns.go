package logtest

import (
	"testing"
	"time"

	"github.com/kcoord/kcoord/storage"
)

// txnKey returns a record for the tests of transactions. The record has the class storage.Body and belongs to the entity "e".
func txnKey(rest, value string) storage.Record { return rec(storage.Body, "e", rest, value) }

// checkEverySplit splits the records into two parts in every possible way. For each split, it appends the first part, calls
// Store.Fold, and appends the second part. It calls check before and after it compacts the log.
func checkEverySplit(t *testing.T, f Factory, recs []storage.Record, check func(storage.Log)) {
	for n := 1; n <= len(recs); n++ {
		s := f(t)
		log, d := open(t, s, 0)
		put(t, log, d, recs[:n])
		if s.Fold != nil {
			s.Fold(0)
		}
		put(t, log, d, recs[n:])
		check(log)
		s = checkEachView(t, s, 0, check)
		s.Clean(0, startTime)
		log, _ = open(t, s, 0)
		check(log)
		checkEachView(t, s, 0, check)
	}
}

func testPendingCommitted(t *testing.T, f Factory) {
	recs := []storage.Record{
		txnKey("a", "plain"), inTxn(7, 0, txnKey("a", "1")), inTxn(8, 3, txnKey("a", "8")), inTxn(7, 0, txnKey("b", "2")),
		inTxn(7, 1, txnKey("b", "3")), inTxn(7, 1, rec(storage.Header, "f", "", "h")),
	}
	checkEverySplit(t, f, recs, func(log storage.Log) {
		expectLoad(t, log, "e", "0 body e/a = plain", "1 body e/a = 1 pending in 7/0", "2 body e/a = 8 pending in 8/3", "4 body e/b = 3 pending in 7/1")
		expectLoad(t, log, "f", "5 header f/ = h pending in 7/1")
		expectEntities(t, log, "e: pending", "f: pending")
	})
	recs = append(recs, endTxn(7, 1, storage.Commit))
	checkEverySplit(t, f, recs, func(log storage.Log) {
		expectLoad(t, log, "e", "1 body e/a = 1", "4 body e/b = 3", "2 body e/a = 8 pending in 8/3")
		expectEntities(t, log, "e: pending", "f: 5 header f/ = h")
	})
	recs = append(recs, endTxn(8, 3, storage.Commit), endTxn(9, 0, storage.Commit))
	checkEverySplit(t, f, recs, func(log storage.Log) {
		expectLoad(t, log, "e", "2 body e/a = 8", "4 body e/b = 3")
		expectEntities(t, log, "e:", "f: 5 header f/ = h")
	})
}

func testPendingAborted(t *testing.T, f Factory) {
	recs := []storage.Record{
		txnKey("a", "plain"), inTxn(7, 0, txnKey("a", "1")), inTxn(7, 0, rec(storage.Body, "f", "", "1")), endTxn(7, 5, storage.Abort),
		inTxn(7, 5, txnKey("b", "2")), endTxn(7, 5, storage.Commit), endTxn(7, 5, storage.Abort),
	}
	checkEverySplit(t, f, recs, func(log storage.Log) {
		expectLoad(t, log, "e", "0 body e/a = plain", "4 body e/b = 2")
		expectLoad(t, log, "f")
		expectEntities(t, log, "e:")
	})
}

// testPendingAndPlain writes a plain record and a transactional one with the same key. After the commit, Load must
// return the later of the two.
func testPendingAndPlain(t *testing.T, f Factory) {
	recs := []storage.Record{
		txnKey("before", "plain"), inTxn(7, 0, txnKey("before", "txn")), inTxn(7, 0, txnKey("after", "txn")), txnKey("after", "plain"),
		inTxn(8, 0, txnKey("two", "8")), inTxn(7, 0, txnKey("two", "7")),
	}
	checkEverySplit(t, f, recs, func(log storage.Log) {
		expectLoad(t, log, "e", "3 body e/after = plain", "0 body e/before = plain",
			"1 body e/before = txn pending in 7/0", "2 body e/after = txn pending in 7/0", "4 body e/two = 8 pending in 8/0", "5 body e/two = 7 pending in 7/0")
	})
	recs = append(recs, endTxn(7, 0, storage.Commit), endTxn(8, 0, storage.Commit))
	checkEverySplit(t, f, recs, func(log storage.Log) {
		expectLoad(t, log, "e", "3 body e/after = plain", "1 body e/before = txn", "5 body e/two = 7")
		expectEntities(t, log, "e:")
	})
}

// testPendingAndTombstones checks that a tombstone removes the key's pending records of all producers.
func testPendingAndTombstones(t *testing.T, f Factory) {
	recs := []storage.Record{
		txnKey("a", "plain"), inTxn(7, 0, txnKey("a", "7")), inTxn(8, 0, txnKey("a", "8")), inTxn(7, 0, txnKey("b", "7")), txnKey("a", "nil"),
		inTxn(8, 0, txnKey("b", "nil")), inTxn(7, 0, txnKey("c", "7")),
	}
	checkEverySplit(t, f, recs, func(log storage.Log) {
		expectLoad(t, log, "e", "6 body e/c = 7 pending in 7/0")
		expectEntities(t, log, "e: pending")
	})
	recs = append(recs, txnKey("c", "nil"))
	checkEverySplit(t, f, recs, func(log storage.Log) {
		expectLoad(t, log, "e")
		expectEntities(t, log)
	})
	recs = append(recs, inTxn(7, 0, txnKey("c", "again")), endTxn(7, 0, storage.Commit), endTxn(8, 0, storage.Commit))
	checkEverySplit(t, f, recs, func(log storage.Log) {
		expectLoad(t, log, "e", "8 body e/c = again")
		expectEntities(t, log, "e:")
	})
}

// testSupersededTombstones writes three records with one key: a record of an open transaction, a tombstone, and a newer value.
// The tombstone must stay in the log as long as the first record does. Otherwise a reader of the log would still see the first
// record as pending.
func testSupersededTombstones(t *testing.T, f Factory) {
	s := f(t)
	log, d := open(t, s, 0)
	for _, r := range []storage.Record{inTxn(7, 0, txnKey("a", "7")), txnKey("a", "nil"), txnKey("a", "1")} {
		put(t, log, d, []storage.Record{r}) // each record gets its own step
	}
	s = checkEachView(t, s, 0, func(log storage.Log) {
		expectRead(t, log, 0, "0 body e/a = 7 pending in 7/0", "1 body e/a = nil", "2 body e/a = 1")
		expectLoad(t, log, "e", "2 body e/a = 1")
	})
	s.Clean(0, startTime)
	checkEachView(t, s, 0, func(log storage.Log) { expectRead(t, log, 0, "2 body e/a = 1") })
}

// testPendingOrphans checks that the rules for pending records also apply to records that belong to no entity.
func testPendingOrphans(t *testing.T, f Factory) {
	orphan := func(value string) storage.Record {
		return storage.Record{Key: []byte{77}, Value: []byte(value), Time: startTime}
	}
	s := f(t)
	log, d := open(t, s, 0)
	put(t, log, d, []storage.Record{orphan("0"), inTxn(7, 0, orphan("1")), inTxn(8, 0, orphan("2"))})
	s.Clean(0, startTime)
	expectEntities(t, log)
	expectLoad(t, log, "")
	expectRead(t, log, 0, "0 orphan / = 0", "1 orphan / = 1 pending in 7/0", "2 orphan / = 2 pending in 8/0")
	put(t, log, d, []storage.Record{endTxn(8, 0, storage.Abort), endTxn(7, 0, storage.Commit)})
	s.Clean(0, startTime)
	checkEachView(t, s, 0, func(log storage.Log) {
		expectEntities(t, log)
		expectRead(t, log, 0, "1 orphan / = 1 pending in 7/0", "4 control 2 of 7/0, 5, true")
	})
}

// testControlRecords checks that a control record stays in the log until all records that it committed are removed.
func testControlRecords(t *testing.T, f Factory) {
	s := f(t)
	log, d := open(t, s, 0)
	put(t, log, d, []storage.Record{inTxn(7, 0, txnKey("a", "1")), inTxn(7, 0, txnKey("b", "1")), endTxn(7, 0, storage.Commit), endTxn(6, 0, storage.Commit)},
		[]storage.Record{inTxn(7, 0, txnKey("a", "2")), endTxn(7, 0, storage.Abort)})
	clean := func(want ...string) {
		t.Helper()
		s.Clean(0, startTime)
		s = checkEachView(t, s, 0, func(log storage.Log) { expectRead(t, log, 0, want...) })
		log, d = open(t, s, 0)
	}
	clean("0 body e/a = 1 pending in 7/0", "1 body e/b = 1 pending in 7/0", "2 control 2 of 7/0, 5, true")
	put(t, log, d, []storage.Record{txnKey("a", "3")})
	clean("1 body e/b = 1 pending in 7/0", "2 control 2 of 7/0, 5, true", "6 body e/a = 3")
	put(t, log, d, []storage.Record{inTxn(7, 0, txnKey("b", "4"))})
	clean("1 body e/b = 1 pending in 7/0", "2 control 2 of 7/0, 5, true", "6 body e/a = 3", "7 body e/b = 4 pending in 7/0")
	put(t, log, d, []storage.Record{endTxn(7, 0, storage.Commit)})
	clean("6 body e/a = 3", "7 body e/b = 4 pending in 7/0", "8 control 2 of 7/0, 5, true")
	put(t, log, d, []storage.Record{txnKey("b", "nil")})
	clean("6 body e/a = 3", "9 body e/b = nil")
	s.Clean(0, startTime.Add(Retention+time.Millisecond))
	clean("6 body e/a = 3")
}

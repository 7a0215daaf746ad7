package logtest

import (
	"slices"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/storage"
)

// Retention is the time for which a cleaned log keeps its tombstones.
const Retention = 24 * time.Hour

// TB is the common part of *testing.T and *rapid.T.
type TB interface {
	rapid.TB
	Cleanup(func())
}

// Store is a backend under test, with functions that the tests need and storage.Backend does not have.
type Store struct {
	storage.Backend
	// Fold copies records from the shard's log to its key table, which holds the latest record of each key. Fold is nil if the
	// backend has no key table.
	Fold func(storage.ShardID)
	// Clean compacts the durable part of a shard's log, as if the current time were now. It keeps the records that are still
	// pending in open transactions, and the latest record of each key. It also keeps a control record if that committed the
	// latest record of a key. It removes tombstones older than Retention. A crash may undo the compaction.
	Clean func(shard storage.ShardID, now time.Time)
	// Reopen closes the backend and opens it again with the same data. It is nil if the backend loses its data when it
	// is closed.
	Reopen func() *Store
	// Crash stops the backend without closing it, discards some or all of the data that was not durable, and starts it
	// again. It is nil if the backend cannot crash.
	Crash func() *Store
}

// Factory returns an empty store that uses Index. It closes the store in t.Cleanup. The store must clean only when
// Clean is called.
type Factory func(t TB) *Store

// OrphanShards is the first of the shard ids that are reserved for orphans (records that belong to no group or transactional id).
const OrphanShards storage.ShardID = 0x4000

// Index is the storage.Index of the tests. It decodes the keys that the function Key returns.
func Index(shard storage.ShardID, key []byte) (entity []byte, class storage.Class) {
	if shard >= OrphanShards || len(key) < 2 || key[0] > byte(storage.Orphan) || len(key) < 2+int(key[1]) {
		return nil, storage.Orphan
	}
	return key[2 : 2+int(key[1])], storage.Class(key[0])
}

// Key returns the key of an entity's record.
func Key(class storage.Class, entity, rest string) []byte {
	return append([]byte{byte(class), byte(len(entity))}, entity+rest...)
}

// A Durable records the calls of a log's durable callback, and checks that they follow the callback's contract.
type Durable struct {
	mu       sync.Mutex
	changed  sync.Cond
	end      storage.Offset
	err      error
	calls    int
	broken   string
	appended *appended
}

// appended maps each key to the offset of its latest record that has a value.
type appended struct{ values map[string]storage.Offset }

// NewDurable returns a Durable for a log that is durable up to end.
func NewDurable(end storage.Offset) *Durable {
	d := &Durable{end: end, appended: &appended{map[string]storage.Offset{}}}
	d.changed.L = &d.mu
	return d
}

// Call is the durable callback. Tests pass it to Backend.Open.
func (d *Durable) Call(end storage.Offset, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case d.err != nil:
		d.broken = "called after an error"
	case err == nil && end <= d.end:
		d.broken = "called with an end that is not higher than before"
	}
	d.calls++
	if err != nil {
		d.err = err
	} else {
		d.end = end
	}
	d.changed.Broadcast()
}

// Append appends a step to a log. It sets the field Replaces of each record, if the replaced record was also appended through d.
func (d *Durable) Append(t TB, log storage.Log, recs []storage.Record) {
	t.Helper()
	if err := log.Append(d.withReplaces(recs, log.End())); err != nil {
		t.Fatalf("append at %d: %v", log.End(), err)
	}
}

func (d *Durable) withReplaces(recs []storage.Record, first storage.Offset) []storage.Record {
	d.mu.Lock()
	defer d.mu.Unlock()
	recs = slices.Clone(recs)
	for i := range recs {
		r, at := &recs[i], first+storage.Offset(i)
		if replaced, has := d.appended.values[string(r.Key)]; has {
			r.Replaces = int64(at - replaced)
		}
		if r.Value != nil && !r.Txn.Kind.Control() {
			d.appended.values[string(r.Key)] = at
		}
	}
	return recs
}

// Wait waits until the log is durable up to an offset. It fails the test if the callback reports an error or breaks its
// contract.
func (d *Durable) Wait(t TB, end storage.Offset) {
	t.Helper()
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.end < end && d.err == nil && d.broken == "" {
		d.changed.Wait()
	}
	if d.broken != "" {
		t.Fatalf("the durable callback was %s", d.broken)
	}
	if d.err != nil {
		t.Fatalf("the durable callback reported %v while waiting for %d", d.err, end)
	}
}

// End returns the offset up to which the log is reported as durable.
func (d *Durable) End() storage.Offset {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.end
}

// WaitError waits for an error from the callback and returns it.
func (d *Durable) WaitError() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.err == nil {
		d.changed.Wait()
	}
	return d.err
}

// Calls returns how often the durable callback was called.
func (d *Durable) Calls() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.calls
}

// Run checks that a backend behaves as storage's interfaces require.
func Run(t *testing.T, f Factory) {
	tests := []struct {
		name string
		run  func(*testing.T, Factory)
	}{
		{"Offsets", testOffsets},
		{"DurableCallback", testDurableCallback},
		{"DurableNeverOnAppendsStack", testNeverOnStack},
		{"NoReferenceKept", testNoReference},
		{"Load", testLoad},
		{"Entities", testEntities},
		{"Read", testRead},
		{"Tombstones", testTombstones},
		{"PendingCommitted", testPendingCommitted},
		{"PendingAborted", testPendingAborted},
		{"PendingAndPlain", testPendingAndPlain},
		{"PendingAndTombstones", testPendingAndTombstones},
		{"SupersededTombstones", testSupersededTombstones},
		{"PendingOrphans", testPendingOrphans},
		{"ControlRecords", testControlRecords},
		{"Orphans", testOrphans},
		{"TimesAndNils", testTimesAndNils},
		{"VisitErrors", testVisitErrors},
		{"ShardsAreIndependent", testShardsAreIndependent},
		{"Confirm", testConfirm},
		{"Fencing", testFencing},
		{"Closed", testClosed},
		{"CloseMakesDurable", testCloseMakesDurable},
		{"ReadBesideAppend", testReadBesideAppend},
		{"CrashKeepsAcknowledged", testCrash},
		{"Latest", testLatest},
		{"Purge", testPurge},
		{"Property", testProperty},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) { tc.run(t, f) })
	}
}

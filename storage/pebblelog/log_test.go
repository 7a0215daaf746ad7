package pebblelog

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.uber.org/goleak"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

func TestMain(m *testing.M) {
	if os.Getenv(childEnv) != "" {
		child()
		return
	}
	goleak.VerifyTestMain(m)
}

// smallOptions returns options with which a few hundred bytes cause a fold. There are no cleanings in the background.
func smallOptions(fs vfs.FS) Options {
	return Options{
		FS: fs, FoldBytes: 700, FoldTotalBytes: 1500, CleanBytes: 1 << 40,
		TombstoneRetention: logtest.Retention, CacheBytes: 1 << 20, MemTableBytes: 256 << 10,
		Fatal: func(err error) { panic(err) }, Logf: panicOnDoubleSet,
	}
}

// panicOnDoubleSet panics if pebble logs that a key was set twice before its SingleDelete.
func panicOnDoubleSet(format string, args ...any) {
	if message := fmt.Sprintf(format, args...); strings.Contains(message, pebble.NondeterministicSingleDelete.String()) {
		panic(message)
	}
}

// noFoldOptions returns options with which the tail is only folded on demand.
func noFoldOptions(fs vfs.FS) Options {
	o := smallOptions(fs)
	o.FoldBytes, o.FoldTotalBytes = 1<<40, 1<<40
	return o
}

// deferringOptions returns options with which folds often end within the tail.
func deferringOptions(fs vfs.FS) Options {
	o := smallOptions(fs)
	o.FoldBytes, o.FoldTotalBytes, o.DeferredBytes = 200, 400, 4*minCharge
	return o
}

func TestLog(t *testing.T) {
	slow.LimitChecks(t)
	for name, opts := range map[string]func(vfs.FS) Options{"folding": smallOptions, "tail": noFoldOptions, "deferring": deferringOptions} {
		t.Run(name, func(t *testing.T) {
			seed := uint64(0)
			logtest.Run(t, func(t logtest.TB) *logtest.Store {
				seed++
				return newStore(t, vfs.NewCrashableMem(), opts, rand.New(rand.NewPCG(seed, 0)))
			})
		})
	}
}

func newStore(t logtest.TB, fs *vfs.MemFS, opts func(vfs.FS) Options, rng *rand.Rand) *logtest.Store {
	t.Helper()
	b, err := Open("data", logtest.Index, opts(fs))
	if err != nil {
		t.Fatal(err)
	}
	stop := func() {
		if err := b.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	}
	t.Cleanup(stop)
	shard := func(id storage.ShardID) *shard {
		b.mu.Lock()
		defer b.mu.Unlock()
		return b.shards[id]
	}
	fold := func(id storage.ShardID) {
		if err := shard(id).fold(); err != nil {
			t.Fatalf("fold: %v", err)
		}
	}
	return &logtest.Store{
		Backend: b,
		Fold:    fold,
		Clean: func(id storage.ShardID, now time.Time) {
			fold(id)
			if err := shard(id).clean(now, nil); err != nil {
				t.Fatalf("clean: %v", err)
			}
		},
		Reopen: func() *logtest.Store {
			stop()
			return newStore(t, fs, opts, rng)
		},
		Crash: func() *logtest.Store {
			after := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
			stop()
			return newStore(t, after, opts, rng)
		},
	}
}

func mustOpen(t testing.TB, dir string, opts Options) *Backend {
	t.Helper()
	b, err := Open(dir, logtest.Index, opts)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func openShard(t testing.TB, b *Backend, id storage.ShardID) (storage.Log, *logtest.Durable) {
	t.Helper()
	d := logtest.NewDurable(-1)
	log, err := b.Open(id, d.Call)
	if err != nil {
		t.Fatal(err)
	}
	return log, d
}

func body(entity, key, value string) storage.Record {
	return storage.Record{Key: logtest.Key(storage.Body, entity, key), Value: []byte(value), Time: time.UnixMilli(1e12)}
}

// TestBackgroundWork writes the same keys until the backend has folded and cleaned by itself. Then it checks what Read
// and Load return.
func TestBackgroundWork(t *testing.T) {
	opts := smallOptions(vfs.NewMem())
	opts.CleanBytes = 4 << 10
	b := mustOpen(t, "data", opts)
	defer b.Close()
	log, d := openShard(t, b, 0)
	s := b.shards[0]
	written := int64(0)
	for i := 0; ; i++ {
		if err := log.Append([]storage.Record{body("e", fmt.Sprint(i%10), fmt.Sprint(i)), body("f", "k", fmt.Sprint(i))}); err != nil {
			t.Fatal(err)
		}
		d.Wait(t, log.End())
		s.folding.Lock()
		now := s.meta.written
		s.folding.Unlock()
		if now < written {
			break // a cleaning has reset the counter
		}
		written = now
	}
	n := 0
	if err := log.Read(0, func(storage.Offset, storage.Record) error { n++; return nil }); err != nil {
		t.Fatal(err)
	}
	if n >= int(log.End()) {
		t.Fatalf("%d of %d records are left", n, log.End())
	}
	keys := 0
	if err := log.Load([]byte("e"), func(off storage.Offset, r storage.Record) error {
		keys++
		if off < log.End()-20 {
			return fmt.Errorf("key %q is at offset %d of %d", r.Key, off, log.End())
		}
		return nil
	}); err != nil || keys != 10 {
		t.Fatalf("%d keys, %v", keys, err)
	}
}

// TestInterruptedCleaning: a cleaning that Close interrupts does not count as complete.
func TestInterruptedCleaning(t *testing.T) {
	b := mustOpen(t, "data", smallOptions(vfs.NewMem()))
	log, d := openShard(t, b, 0)
	for i := range 100 {
		d.Append(t, log, stepRecords(i))
	}
	d.Wait(t, log.End())
	s := b.shards[0]
	if err := s.fold(); err != nil {
		t.Fatal(err)
	}
	written := s.meta.written
	b.stopping.Store(true)
	if err := s.clean(time.UnixMilli(1e12), nil); err != nil {
		t.Fatal(err)
	}
	if s.meta.written < written {
		t.Errorf("%d bytes since the last cleaning became %d", written, s.meta.written)
	}
	b.stopping.Store(false)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestFoldDeletesDeadBatches checks that a fold deletes exactly those batches that have no live record.
func TestFoldDeletesDeadBatches(t *testing.T) {
	b := mustOpen(t, "data", noFoldOptions(vfs.NewMem()))
	defer b.Close()
	log, d := openShard(t, b, 0)
	dead := body("e", "c", "")
	dead.Value = nil
	pending := body("e", "d", "pending")
	pending.Txn = storage.Txn{Producer: 7, Kind: storage.Pending}
	for _, recs := range [][]storage.Record{
		{body("e", "a", "0"), body("e", "b", "0")},
		{body("e", "a", "1"), body("e", "c", "1")}, // dead
		{dead, body("e", "a", "2")},
		{pending},
		{body("e", "d", "1")}, // dead
		{body("e", "d", "2"), body("e", "a", "3")},
	} {
		if err := log.Append(recs); err != nil {
			t.Fatal(err)
		}
		d.Wait(t, log.End())
	}
	read := func() (offsets []storage.Offset) {
		if err := log.Read(0, func(o storage.Offset, _ storage.Record) error { offsets = append(offsets, o); return nil }); err != nil {
			t.Fatal(err)
		}
		return offsets
	}
	if got := fmt.Sprint(read()); got != "[0 1 2 3 4 5 6 7 8 9]" {
		t.Fatalf("before the fold %s", got)
	}
	s := b.shards[0]
	if err := s.fold(); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(read()); got != "[0 1 4 5 6 8 9]" {
		t.Fatalf("after the fold %s", got)
	}
	if err := b.db.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := s.clean(time.UnixMilli(1e12), nil); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(read()); got != "[1 4 6 8 9]" {
		t.Fatalf("after the cleaning %s", got)
	}
}

// TestFoldDeletesDeadTransactions checks that a fold deletes a transaction as a whole, or not at all.
func TestFoldDeletesDeadTransactions(t *testing.T) {
	in := func(producer int64, key string) storage.Record {
		r := body("e", key, "v")
		r.Txn = storage.Txn{Producer: producer, Kind: storage.Pending}
		return r
	}
	end := func(kind storage.TxnKind) func(int64) storage.Record {
		return func(producer int64) storage.Record {
			key, value := storage.AppendControl(nil, nil, kind, 1)
			return storage.Record{Key: key, Value: value, Txn: storage.Txn{Producer: producer, Kind: kind}}
		}
	}
	commit, abort := end(storage.Commit), end(storage.Abort)
	for name, test := range map[string]struct {
		folds [][]storage.Record // each record is a step
		kept  string
	}{
		"superseded":          {[][]storage.Record{{in(7, "a"), commit(7), in(7, "a"), commit(7)}}, "[2 3]"},
		"superseded in part":  {[][]storage.Record{{in(7, "a"), in(7, "b"), commit(7), body("e", "a", "")}}, "[0 1 2 3]"},
		"aborted":             {[][]storage.Record{{in(7, "a"), commit(7), in(7, "a"), in(7, "b"), abort(7)}}, "[0 1]"},
		"before an open one":  {[][]storage.Record{{in(7, "a"), commit(7), in(7, "a")}}, "[0 1 2]"},
		"interleaved":         {[][]storage.Record{{in(7, "a"), in(8, "a"), commit(8), commit(7)}}, "[1 2]"},
		"from an earlier one": {[][]storage.Record{{in(7, "a")}, {in(7, "a"), abort(7), in(7, "a"), abort(7)}}, "[0 1 2]"},
	} {
		t.Run(name, func(t *testing.T) {
			b := mustOpen(t, "data", noFoldOptions(vfs.NewMem()))
			defer b.Close()
			log, d := openShard(t, b, 0)
			for _, steps := range test.folds {
				for _, r := range steps {
					if err := log.Append([]storage.Record{r}); err != nil {
						t.Fatal(err)
					}
					d.Wait(t, log.End())
				}
				if err := b.shards[0].fold(); err != nil {
					t.Fatal(err)
				}
			}
			var kept []storage.Offset
			err := log.Read(0, func(at storage.Offset, _ storage.Record) error { kept = append(kept, at); return nil })
			if err != nil || fmt.Sprint(kept) != test.kept {
				t.Errorf("the log has %v, want %s: %v", kept, test.kept, err)
			}
		})
	}
}

// TestReindex opens a shard with an Index that knows more keys than the previous one.
func TestReindex(t *testing.T) {
	opts := smallOptions(vfs.NewMem())
	blind := func(storage.ShardID, []byte) ([]byte, storage.Class) { return nil, storage.Orphan }
	b, err := Open("data", blind, opts)
	if err != nil {
		t.Fatal(err)
	}
	log, d := openShard(t, b, 0)
	if err := log.Append([]storage.Record{body("e", "k", "v"), body("f", "k", "v"), body("g", "k", "v")}); err != nil {
		t.Fatal(err)
	}
	d.Wait(t, 3)
	dead := body("g", "k", "")
	dead.Value = nil
	pending := body("h", "k", "v")
	pending.Txn = storage.Txn{Producer: 7, Kind: storage.Pending}
	if err := log.Append([]storage.Record{dead, pending}); err != nil {
		t.Fatal(err)
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	opts.IndexVersion = 1
	b = mustOpen(t, "data", opts)
	defer b.Close()
	log, _ = openShard(t, b, 0)
	var names []string
	if err := log.Entities(func(e []byte, _ []storage.Located, pending bool) error {
		names = append(names, fmt.Sprint(string(e), pending))
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if fmt.Sprint(names) != "[efalse ffalse htrue]" {
		t.Fatalf("entities %v", names)
	}
}

// TestReindexBothWays lets releases with different indexes take turns at a folder. Each must replace the other's rows.
func TestReindexBothWays(t *testing.T) {
	opts := smallOptions(vfs.NewMem())
	for turn, class := range []storage.Class{storage.Header, storage.Body, storage.Body, storage.Header} {
		opts.IndexVersion = uint64(turn % 3)
		b, err := Open("data", func(storage.ShardID, []byte) ([]byte, storage.Class) { return []byte("e"), class }, opts)
		if err != nil {
			t.Fatal(err)
		}
		log, d := openShard(t, b, 0)
		err = log.Append([]storage.Record{{Key: []byte("again"), Value: fmt.Append(nil, turn)}, {Key: fmt.Append(nil, turn), Value: []byte("v")}})
		d.Wait(t, log.End())
		var loaded, headers int
		err = errors.Join(err,
			log.Load([]byte("e"), func(storage.Offset, storage.Record) error { loaded++; return nil }),
			log.Entities(func(_ []byte, h []storage.Located, _ bool) error { headers = len(h); return nil }),
			b.Close())
		if err != nil || loaded != turn+2 || (headers == loaded) != (class == storage.Header) {
			t.Fatalf("turn %d: %d records, %d headers, %v", turn, loaded, headers, err)
		}
	}
}

// TestLargeSteps appends steps that are larger than a batch and than pebble's memtable.
func TestLargeSteps(t *testing.T) {
	fs := vfs.NewMem()
	b := mustOpen(t, "data", smallOptions(fs))
	log, d := openShard(t, b, 0)
	big := string(make([]byte, 100_000))
	for step := range 5 {
		var recs []storage.Record
		for i := range 5 + 10*step {
			recs = append(recs, body("e", fmt.Sprint(step, i), big))
		}
		if err := log.Append(recs); err != nil {
			t.Fatal(err)
		}
	}
	d.Wait(t, log.End())
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	b = mustOpen(t, "data", smallOptions(fs))
	defer b.Close()
	log, _ = openShard(t, b, 0)
	n := storage.Offset(0)
	if err := log.Read(0, func(off storage.Offset, r storage.Record) error {
		if off != n || len(r.Value) != len(big) {
			return fmt.Errorf("offset %d instead of %d, with %d bytes", off, n, len(r.Value))
		}
		n++
		return nil
	}); err != nil || n != 125 {
		t.Fatalf("%d records: %v", n, err)
	}
}

// TestStepInSeveralBatches: a large step is split into several batches, which are written in one commit.
// So no batch outgrows its 32-bit length field.
func TestStepInSeveralBatches(t *testing.T) {
	b := mustOpen(t, "data", noFoldOptions(vfs.NewMem()))
	defer b.Close()
	log, d := openShard(t, b, 0)
	const size = 300_000
	recs := make([]storage.Record, 20)
	for i := range recs {
		recs[i] = body("e", fmt.Sprint(i), string(make([]byte, size)))
	}
	commits := b.commitCount.Load()
	if err := log.Append(recs); err != nil {
		t.Fatal(err)
	}
	d.Wait(t, log.End())
	if n := b.commitCount.Load() - commits; n != 1 {
		t.Errorf("%d commits", n)
	}
	iter, err := b.shards[0].logIter(0)
	if err != nil {
		t.Fatal(err)
	}
	defer iter.Close()
	batches := 0
	for ok := iter.First(); ok; ok = iter.Next() {
		batch, err := parseBatch(iter)
		if err != nil {
			t.Fatal(err)
		}
		if plain, err := batch.UncompressedSize(); err != nil || plain > maxBatchSize+size+100 {
			t.Errorf("the batch at offset %d has %d bytes, %v", batch.BaseOffset, plain, err)
		}
		batches++
	}
	if batches < 5 {
		t.Errorf("%d batches", batches)
	}
}

// TestAllocations checks that the number of allocations for a step does not grow with its records. Folds are not
// included. They allocate for each entity.
func TestAllocations(t *testing.T) {
	b := mustOpen(t, "data", noFoldOptions(vfs.NewMem()))
	defer b.Close()
	reported := make(chan struct{}, 1)
	end := storage.Offset(0)
	log, err := b.Open(0, func(e storage.Offset, err error) {
		if e == end {
			reported <- struct{}{}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	recs := make([]storage.Record, 100)
	for i := range recs {
		recs[i] = body("entity", fmt.Sprint(i), "some value that is of a usual length")
	}
	step := func() {
		end += storage.Offset(len(recs))
		if err := log.Append(recs); err != nil {
			t.Fatal(err)
		}
		<-reported
	}
	for range 10 {
		step() // let the buffers grow
	}
	if n := testing.AllocsPerRun(50, step); n > 20 {
		t.Errorf("a step of %d records allocates %v times", len(recs), n)
	} else {
		t.Logf("a step of %d records allocates %v times", len(recs), n)
	}
}

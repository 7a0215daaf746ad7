package pebblelog

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
)

// TestOrphansAreReadWithoutAFold spreads values and tombstones over the key table and the tail.
func TestOrphansAreReadWithoutAFold(t *testing.T) {
	b := mustOpen(t, "data", noFoldOptions(vfs.NewMem()))
	defer b.Close()
	keys := rapid.Map(rapid.StringMatching(`[ab]{0,3}`), func(s string) []byte { return logtest.Key(storage.Orphan, "", s) })
	values := rapid.SampledFrom([][]byte{nil, {}, []byte("v"), bytes.Repeat([]byte("w"), 2000)})
	var id storage.ShardID
	rapid.Check(t, func(rt *rapid.T) {
		id++
		log, durable := openShard(t, b, id)
		scanner := b.shard(id).log
		live := map[string]string{}
		format := func(at storage.Offset, r storage.Record) string {
			return fmt.Sprintf("%q %d %d %d", r.Key, at, len(r.Value), r.Time.Unix())
		}
		for range 8 {
			var step []storage.Record
			for i, key := range rapid.SliceOfN(keys, 1, 5).Draw(rt, "keys") {
				at := log.End() + storage.Offset(i)
				r := storage.Record{Key: key, Value: values.Draw(rt, "value"), Time: time.Unix(int64(at), 0)}
				step, live[string(key)] = append(step, r), format(at, r)
				if r.Value == nil {
					delete(live, string(key))
				}
			}
			durable.Append(t, log, step)
			durable.Wait(t, log.End())
			if err := b.shard(id).foldUpTo(storage.Offset(rapid.Int64Range(0, int64(log.End())).Draw(rt, "fold"))); err != nil {
				rt.Fatal(err)
			}
			read := orphanKeys{rapid.SliceOfN(keys, 1, 3).Draw(rt, "prefixes"), keys.Draw(rt, "from")}
			var got, want []string
			for _, prefix := range read.prefixes {
				for _, key := range slices.Sorted(maps.Keys(live)) {
					if strings.HasPrefix(key, string(prefix)) && key >= string(read.from) {
						want = append(want, live[key])
					}
				}
			}
			before := b.counts.folds.count.Load()
			err := scanner.loadOrphans(read, func(at storage.Offset, r storage.Record) error { got = append(got, format(at, r)); return nil })
			if folds := b.counts.folds.count.Load() - before; err != nil || folds != 0 || !slices.Equal(got, want) {
				rt.Fatalf("got %q with %d folds and the error %v, want %q", got, folds, err, want)
			}
		}
	})
}

func TestReadsOfALargeBatchEndWithAFold(t *testing.T) {
	b := mustOpen(t, "data", noFoldOptions(vfs.NewMem()))
	defer b.Close()
	log, durable := openShard(t, b, 0)
	step := make([]storage.Record, 1000)
	for i := range step {
		step[i] = storage.Record{Key: logtest.Key(storage.Orphan, "", fmt.Sprintf("%04d", i)), Value: fmt.Appendf(nil, "%100d", i)}
	}
	durable.Append(t, log, step)
	durable.Wait(t, log.End())
	fromTail := 0
	for _, want := range step {
		var got []byte
		err := b.shard(0).log.LoadOrphans([][]byte{want.Key}, func(_ storage.Offset, r storage.Record) error { got = append(got, r.Value...); return nil })
		if err != nil || !bytes.Equal(got, want.Value) {
			t.Fatalf("got %q and the error %v, want %q", got, err, want.Value)
		}
		if b.counts.folds.count.Load() == 0 {
			fromTail++
		}
	}
	if fromTail < readsPerFold || fromTail > readsPerFold+1 {
		t.Errorf("the batch was decompressed for %d reads, want about %d", fromTail, readsPerFold)
	}
}

func TestOrphansThatNeedAFold(t *testing.T) {
	plain := storage.Record{Key: []byte("k")}
	for name, c := range map[string]struct {
		records   []storage.Record
		durable   storage.Offset
		found     int
		needsFold bool
	}{
		"durable":                  {[]storage.Record{plain, plain}, 2, 1, false},
		"in flight":                {[]storage.Record{plain}, 0, 0, false},
		"in flight, after another": {[]storage.Record{plain, plain}, 1, 0, true},
		"pending":                  {[]storage.Record{{Key: plain.Key, Txn: storage.Txn{Kind: storage.Pending}}}, 1, 0, true},
		"large":                    {[]storage.Record{{Key: plain.Key, Value: make([]byte, maxTailRead+1)}}, 1, 0, true},
	} {
		x := tailIndex{orphans: newOrphanTree()}
		for i := range c.records {
			x.addOrphan(&c.records[i], 0, storage.Offset(i))
		}
		if found, needsFold := x.durableOrphans(orphanKeys{prefixes: [][]byte{plain.Key}}, c.durable); len(found) != c.found || needsFold != c.needsFold {
			t.Errorf("%s: found %v, needs a fold: %t", name, found, needsFold)
		}
	}
}

package pebblelog

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
)

// TestReplacedRecords folds only the first batch of a log, and checks which of its records become rows. "|" begins a batch.
// A record is "entity:key", with the entity "?" for an orphan, and ">N" means that it replaces the record at offset N. "-"
// before a key marks a tombstone, "~" a record of a transaction, and "!" is a commit.
func TestReplacedRecords(t *testing.T) {
	for text, want := range map[string]string{
		"a:k a:l | a:k>0 a:l>1":   "[]",
		"a:k a:l | a:l>1 a:k>0":   "[]",
		"a:k a:l | a:k>0":         "[1]",
		"a:k a:l | a:k>0 | a:l>1": "[]",
		"a:k a:k>0 z:k | a:k>1":   "[2]",
		"?:k ?:l | ?:l>1":         "[0]",
		"a:k | a:-k>0":            "[]",
		"a:k | a:k":               "[0]",
		"a:k a:l | a:k>0 | a:k>0": "[1]", // a record counts once
		"a:k | a:~k>0":            "[0]", // the transaction may abort
		"a:~k | ! | a:k>0":        "[0]",

		// Wrong names.
		"a:k | a:l>0":           "[0]",
		"a:k a:l | z:k>0":       "[0 1]",
		"a:k a:l | a:l>0":       "[0 1]",
		"a:k a:l | a:k>0 a:k>1": "[0 1]",
		"a:-k | a:k>0":          "[0]",
		"a:-k a:l | a:k>0":      "[0 1]",
		"a:k | a:k>-5 | a:k>9":  "[0]",
	} {
		t.Run(text, func(t *testing.T) {
			b := mustOpen(t, "data", noFoldOptions(vfs.NewMem()))
			defer b.Close()
			log, durable := openShard(t, b, 0)
			var all []storage.Located
			for step := range strings.SplitSeq(text, "|") {
				recs := parseStep(step, log.End())
				for _, r := range recs {
					all = append(all, storage.Located{Offset: storage.Offset(len(all)), Record: r})
				}
				if err := log.Append(recs); err != nil {
					t.Fatal(err)
				}
				durable.Wait(t, log.End())
			}
			s := b.shard(0)
			if err := s.foldUpTo(1); err != nil {
				t.Fatal(err)
			}
			if rows, _, err := s.liveOffsets(log.End(), 0, nil); err != nil || fmt.Sprint(rows) != want {
				t.Errorf("the rows have the offsets %v, want %s; error %v", rows, want, err)
			}
			logtest.CheckLog(t, log, all)
			if x := &s.tail; len(x.entities.latest)+len(x.entities.added)+x.orphans.Len()+len(x.batches) != 0 || x.control != -1 || x.weight != (weight{}) {
				t.Errorf("%+v is left", x)
			}
		})
	}
}

func TestOffsetSet(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const end = 5 * wordBits
		var set offsetSet
		var want [end]bool
		folded := 0
		for _, at := range rapid.SliceOf(rapid.IntRange(0, end-1)).Draw(t, "offsets") {
			at = max(at, folded)
			if rapid.IntRange(0, 5).Draw(t, "action") == 5 {
				folded = at
				set.dropBelow(storage.Offset(at))
			} else {
				want[at] = true
				set.add(storage.Offset(at))
			}
			for i := folded; i < end; i++ {
				if set.has(storage.Offset(i)) != want[i] {
					t.Fatalf("offset %d: want %v", i, want[i])
				}
			}
		}
	})
}

// TestFoldSkipsSupersededBatches checks that a fold deletes and counts the batches that it does not read.
func TestFoldSkipsSupersededBatches(t *testing.T) {
	o := smallOptions(vfs.NewMem())
	o.FoldBytes, o.FoldTotalBytes = 1<<30, 1<<30
	b := mustOpen(t, "data", o)
	defer b.Close()
	log, durable := openShard(t, b, 0)
	s := b.shard(0)
	step := func(value string) []storage.Record {
		var recs []storage.Record
		for i := range 20 {
			recs = append(recs, body("e", fmt.Sprint(i), value))
		}
		return recs
	}
	var sizes, stored []int64
	for i := range 5 {
		recs := step(strings.Repeat(fmt.Sprint(i), 100))
		if i == 3 { // two steps share the replacement of the previous one
			recs = recs[1:]
		}
		durable.Append(t, log, recs)
		durable.Wait(t, log.End())
		last := s.tail.batches[i]
		sizes, stored = append(sizes, int64(last.size)), append(stored, int64(last.stored))
	}
	if stored[0] >= sizes[0]/2 {
		t.Fatalf("%d bytes are stored as %d", sizes[0], stored[0])
	}
	if got, want := s.tailWeight().due, stored[0]+stored[1]+stored[2]+stored[3]+sizes[4]; got != want || b.tails.due.Load() != want {
		t.Errorf("the tail has %d bytes, all tails %d, want %d", got, b.tails.due.Load(), want)
	}
	if err := s.fold(); err != nil {
		t.Fatal(err)
	}
	if s.tailWeight().due != 0 || b.tails.due.Load() != 0 {
		t.Errorf("after the fold the tail has %d bytes, all tails %d", s.tailWeight().due, b.tails.due.Load())
	}
	if got := b.Stats().Folds.Bytes; got != sizes[0]+sizes[1]+sizes[2]+sizes[3]+sizes[4] {
		t.Errorf("%d bytes were folded of %d", got, sizes)
	}
	if s.meta.written != stored[4] {
		t.Errorf("%d bytes of log are left, not %d", s.meta.written, stored[4])
	}
	if err := log.Read(0, func(off storage.Offset, r storage.Record) error {
		if off < log.End()-20 {
			return fmt.Errorf("offset %d is still there", off)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
}

func parseStep(text string, first storage.Offset) (recs []storage.Record) {
	for word := range strings.FieldsSeq(text) {
		if word == "!" {
			key, value := storage.AppendControl(nil, nil, storage.Commit, 0)
			recs = append(recs, storage.Record{Key: key, Value: value, Time: time.Unix(1, 0), Txn: storage.Txn{Kind: storage.Commit, Producer: 1}})
			continue
		}
		word, replaced, _ := strings.Cut(word, ">")
		entity, key, _ := strings.Cut(word, ":")
		name := strings.TrimLeft(key, "-~")
		class := storage.Body
		if entity == "?" {
			class = storage.Orphan
		}
		r := storage.Record{Key: logtest.Key(class, entity, name), Value: []byte("v"), Time: time.Unix(1, 0)}
		if at, err := strconv.Atoi(replaced); err == nil {
			r.Replaces = int64(first) + int64(len(recs)-at)
		}
		switch key[0] {
		case '-':
			r.Value = nil
		case '~':
			r.Txn = storage.Txn{Kind: storage.Pending, Producer: 1}
		}
		recs = append(recs, r)
	}
	return recs
}

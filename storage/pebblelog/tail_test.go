package pebblelog

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
)

// TestSupersededBatches checks which batches a fold need not read. "|" begins a batch and ";" ends a step. A step
// contains records "entity:key". "-" before a key marks a tombstone, "~" a record of a transaction, and "!" is a
// control record. The field want contains the base offsets of the superseded batches.
func TestSupersededBatches(t *testing.T) {
	for _, tc := range []struct{ log, want string }{
		{"| a:k a:l ; | a:k a:l", "0"},
		{"| a:k ; | a:k ; | a:k", "0 1"},
		{"| a:k ; a:k ; | a:k", "0"},
		{"| a:k ; | z:k ; | a:k ; | z:k", "0 1"},
		{"| a:k ; z:k ; | a:k ; | z:k", "0"},
		{"| a:k ; z:k ; | a:k", ""},          // z:k is not superseded
		{"| a:k ; | a:k a:l", ""},            // more keys; only the fold notices that batch 0 is superseded
		{"| a:k a:l ; | a:k", ""},            // fewer keys
		{"| a:k a:l ; | a:l a:k", ""},        // another order
		{"| a:k ; | a:l ; | a:k", ""},        // another step in between
		{"| a:k ; | a:-k ; | a:k", ""},       // a tombstone also deletes pending records
		{"| a:k ; | a:~k ; | a:k", ""},       // a pending record may be committed
		{"| a:k z:k ; | a:k z:k", ""},        // two entities
		{"| ?:k ; | ?:k", ""},                // no entity
		{"| a:k ; | a:~k ; | ! ; | a:k", ""}, // the end of a transaction
	} {
		var x tailIndex
		x.init(func(key []byte) ([]byte, storage.Class) { return logtest.Index(0, key) })
		end := storage.Offset(0)
		var last storage.Offset // the offset at which the last step begins
		for text := range strings.SplitSeq(tc.log, ";") {
			recs, begins := parseStep(text)
			if begins {
				x.beginBatch(end)
			}
			last = end
			s := x.beginStep(recs)
			for i := range recs {
				x.addRecord(&s, &recs[i], end)
				end++
			}
			x.endStep(&s, recs, end)
			for i := range recs {
				if entity, class := logtest.Index(0, recs[i].Key); class != storage.Orphan && !recs[i].Txn.Kind.Control() && x.entities[string(entity)].lastOffset < last {
					t.Errorf("%s: the entity of %q has an old offset", tc.log, recs[i].Key)
				}
			}
		}
		if got := bases(&x, end); got != tc.want {
			t.Errorf("%s: %q are superseded, want %q", tc.log, got, tc.want)
		}
		// The last step supersedes nothing until it is durable.
		for base := range strings.FieldsSeq(bases(&x, last)) {
			for _, b := range x.batches {
				if fmt.Sprint(b.base) == base && b.supersededAt > last {
					t.Errorf("%s: %s is superseded by a step that is not durable", tc.log, base)
				}
			}
		}
		x.dropFolded(end)
		if len(x.entities) != 0 || len(x.batches) != 0 || x.control != -1 {
			t.Errorf("%s: %+v is left", tc.log, x)
		}
	}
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
		if i == 3 { // the next step does not write all keys of this one
			recs = recs[1:]
		}
		if err := log.Append(recs); err != nil {
			t.Fatal(err)
		}
		durable.Wait(t, log.End())
		last := s.tail.batches[i]
		sizes, stored = append(sizes, int64(last.size)), append(stored, int64(last.stored))
	}
	if stored[0] >= sizes[0]/2 {
		t.Fatalf("%d bytes are stored as %d", sizes[0], stored[0])
	}
	if got, want := s.tailBytes.Load(), stored[0]+stored[1]+sizes[2]+sizes[3]+sizes[4]; got != want || b.allTailBytes.Load() != want {
		t.Errorf("the tail has %d bytes, all tails %d, want %d", got, b.allTailBytes.Load(), want)
	}
	if err := s.fold(); err != nil {
		t.Fatal(err)
	}
	if s.tailBytes.Load() != 0 || b.allTailBytes.Load() != 0 {
		t.Errorf("after the fold the tail has %d bytes, all tails %d", s.tailBytes.Load(), b.allTailBytes.Load())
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

func bases(x *tailIndex, to storage.Offset) string {
	var all []string
	for _, b := range x.supersededBatches(to, to, nil) {
		all = append(all, fmt.Sprint(b.base))
	}
	return strings.Join(all, " ")
}

func parseStep(text string) (recs []storage.Record, begins bool) {
	for word := range strings.FieldsSeq(text) {
		if word == "|" {
			begins = true
			continue
		}
		if word == "!" {
			recs = append(recs, storage.Record{Txn: storage.Txn{Kind: storage.Commit, Producer: 1}})
			continue
		}
		entity, key, _ := strings.Cut(word, ":")
		name := strings.TrimLeft(key, "-~")
		class := storage.Body
		if entity == "?" {
			class = storage.Orphan
		}
		r := storage.Record{Key: logtest.Key(class, entity, name), Value: []byte("v")}
		switch key[0] {
		case '-':
			r.Value = nil
		case '~':
			r.Txn = storage.Txn{Kind: storage.Pending, Producer: 1}
		}
		recs = append(recs, r)
	}
	return recs, begins
}

package pebblelog

import (
	"encoding/binary"
	"fmt"

	"github.com/kcoord/kcoord/storage"
)

// The write sets of an entry follow each other without a header. All numbers are unsigned varints:
//
//	set   = shard, base offset, number of batches, batch…, number of superseded batches, distance…
//	batch = number of records, uncompressed size, length, the record batch as it is stored in the log
//
// A distance is the end of the set minus the base offset of a superseded batch. Nodes of different releases exchange
// entries, so this format must not change.

// entryEncoder owns the memory for encoding.
type entryEncoder struct{ out, compressed []byte }

// encode returns the encoded sets, which are valid until the next call.
func (e *entryEncoder) encode(sets []writeSet) []byte {
	e.out = e.out[:0]
	for i := range sets {
		w := &sets[i]
		e.put(int64(w.shard.id), w.batches[0].Base(), int64(len(w.batches)))
		for _, b := range w.batches {
			e.compressed = b.Compress(e.compressed[:0])
			e.put(int64(b.Count()), int64(b.Len()), int64(len(e.compressed)))
			e.out = append(e.out, e.compressed...)
		}
		e.put(int64(len(w.superseded)))
		for _, base := range w.superseded {
			e.put(int64(w.end - base))
		}
	}
	return e.out
}

func (e *entryEncoder) put(numbers ...int64) {
	for _, n := range numbers {
		e.out = binary.AppendUvarint(e.out, uint64(n))
	}
}

// decodedEntry contains the write sets of an entry. They share the memory of the encoded entry.
type decodedEntry struct {
	sets []decodedSet
	// batches and superseded are the backing arrays for the fields of the same names in each decodedSet.
	batches    []decodedBatch
	superseded []storage.Offset

	rest    []byte // not decoded yet
	invalid bool
}

type decodedSet struct {
	id         storage.ShardID
	shard      *shard // set by Apply
	base, end  storage.Offset
	batches    []decodedBatch
	superseded []storage.Offset
}

type decodedBatch struct {
	base          storage.Offset
	records, size int32
	data          []byte
	isPlain       bool // not part of a transaction
}

// decode replaces the content of d. It verifies the checksums of the batches.
func (d *decodedEntry) decode(data []byte) error {
	clear(d.batches)
	*d = decodedEntry{sets: d.sets[:0], batches: d.batches[:0], superseded: d.superseded[:0], rest: data}
	for len(d.rest) > 0 && !d.invalid {
		d.decodeSet()
	}
	if d.invalid {
		return fmt.Errorf("%w: invalid write sets at byte %d of %d", storage.ErrCorrupt, len(data)-len(d.rest), len(data))
	}
	for i := range d.batches {
		batch, err := checkBatch(d.batches[i].base, d.batches[i].data)
		if err != nil {
			return err
		}
		d.batches[i].isPlain = batch.Plain()
	}
	return nil
}

func (d *decodedEntry) decodeSet() {
	id, base := d.number(), storage.Offset(d.number())
	d.invalid = d.invalid || id > maxShard
	end, firstBatch, firstSuperseded := base, len(d.batches), len(d.superseded)
	for n := d.number(); n > 0 && !d.invalid; n-- {
		b := decodedBatch{base: end, records: int32(d.number()), size: int32(d.number()), data: d.bytes()}
		d.batches = append(d.batches, b)
		end += storage.Offset(b.records)
	}
	for n := d.number(); n > 0 && !d.invalid; n-- {
		d.superseded = append(d.superseded, end-storage.Offset(d.number()))
	}
	d.sets = append(d.sets, decodedSet{
		id: storage.ShardID(id), base: base, end: end, batches: d.batches[firstBatch:], superseded: d.superseded[firstSuperseded:],
	})
}

func (d *decodedEntry) number() uint64 {
	v, n := binary.Uvarint(d.rest)
	if n <= 0 {
		d.invalid = true
		return 0
	}
	d.rest = d.rest[n:]
	return v
}

func (d *decodedEntry) bytes() (b []byte) {
	n := d.number()
	if n > uint64(len(d.rest)) {
		d.invalid = true
		return nil
	}
	b, d.rest = d.rest[:n], d.rest[n:]
	return b
}

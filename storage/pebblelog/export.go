package pebblelog

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/storage"
)

// Export visits the keys and values of all shards in key order, as of one moment during the call. They include all records that
// were durable before the call, but no state of a quorum. Restoration.Import makes a data folder of them.
//
// Writes continue meanwhile, and Export creates no files. Close waits for it. The bytes are valid only during visit.
func (b *Backend) Export(visit func(key, value []byte) error, progress func(percent int)) error {
	return b.View(func(db pebble.Reader) error {
		ids, err := b.foldStored()
		if err != nil {
			return err
		}
		iter, err := db.NewIter(&pebble.IterOptions{UpperBound: []byte{ReplicaSpace}})
		if err != nil {
			return err
		}
		// Force a sync, because pebble makes a batch visible before it is synced. Otherwise the export could contain a decision
		// that a crash then undoes.
		err = b.Update(true, func(batch *pebble.Batch) error { return batch.LogData(nil, nil) })
		var prefix [3]byte
		for ok := iter.First(); ok && err == nil; ok = iter.Next() {
			if key := iter.Key(); [3]byte(key) != prefix {
				prefix = [3]byte(key)
				progress(percentAt(key, ids))
			}
			var value []byte
			if value, err = iter.ValueAndErr(); err == nil {
				err = visit(iter.Key(), value)
			}
		}
		return cmp.Or(err, iter.Close())
	})
}

func shardOfKey(key []byte) storage.ShardID { return storage.ShardID(binary.BigEndian.Uint16(key[1:])) }

// percentAt estimates the progress of an export, in percent, when it has reached a key. An export has the key tables first, and
// the logs second.
func percentAt(key []byte, ids []storage.ShardID) int {
	before, _ := slices.BinarySearch(ids, shardOfKey(key))
	return min(50*int(key[0]-spaceKeys)+50*before/max(len(ids), 1), 100)
}

// foldStored brings the key table up to date for all shards that have a log. It returns their sorted ids.
func (b *Backend) foldStored() (ids []storage.ShardID, err error) {
	iter, err := b.db.NewIter(&pebble.IterOptions{LowerBound: []byte{spaceLog}, UpperBound: []byte{spaceLog + 1}})
	if err != nil {
		return nil, err
	}
	for ok := iter.First(); ok && err == nil; {
		id := shardOfKey(iter.Key())
		ids = append(ids, id)
		_, err = b.DurableEnd(id)
		ok = iter.SeekGE(prefixEnd(shardKey(nil, spaceLog, id)))
	}
	return ids, cmp.Or(err, iter.Close())
}

// Exported is the decoded form of one key-value pair from Export.
type Exported struct {
	Shard storage.ShardID
	// IsEntity marks a pair that stands for an entity. An export has one such pair for each entity with a live record.
	IsEntity bool
	// Latest is set in one pair of an export for each key in the key table. It is never a pending record.
	Latest storage.Record
	// Folded is set once for each shard. It is the log offset up to which the key table is complete, so it never decreases from
	// one export to the next.
	Folded storage.Offset
}

// DecodeExported decodes a key and value of Export. The result shares their memory.
func DecodeExported(key, value []byte) (e Exported, err error) {
	if len(key) < 3 || key[0] < spaceKeys || key[0] > spaceMeta || key[0] == spaceKeys && len(key) < regionKeySize {
		return e, fmt.Errorf("%w: unknown key %.32x", storage.ErrCorrupt, key)
	}
	e.Shard = shardOfKey(key)
	if key[0] == spaceMeta {
		m, err := parseMeta(value)
		e.Folded = m.folded
		return e, err
	}
	if key[0] != spaceKeys || key[regionKeySize-1] == regionPending {
		return e, nil
	}
	var entity [128]byte
	if _, key, e.IsEntity, err = splitRow(key, entity[:0]); err != nil || e.IsEntity {
		return e, err
	}
	r, err := parseRow(value)
	e.Latest = r.record(key)
	return e, err
}

// importTableBytes is the size at which Import begins another table.
const importTableBytes = 8 << 20

// Import stages the key-value pairs from Backend.Export. The function read must pass them to add in the order in which they were
// exported.
func (r *Restoration) Import(read func(add func(key, value []byte) error) error) error {
	b := &Backend{dir: r.Staged(), opts: r.Options()}
	b.opts.setDefaults()
	o := b.pebbleOptions()
	o.FS = r.fs // Ingest compares file systems, and watchFS is not comparable
	o.EnsureDefaults()
	db, err := pebble.Open(r.fs.PathJoin(b.dir, dbFolder), o)
	if err != nil {
		return err
	}
	im := importer{r: r, options: o.MakeWriterOptions(0, db.TableFormat())}
	err = read(im.add)
	if err = cmp.Or(err, im.closeTable()); err == nil && len(im.paths) > 0 {
		err = db.Ingest(context.Background(), im.paths)
	}
	if err := cmp.Or(err, db.Close()); err != nil {
		return err
	}
	return r.MarkAlone()
}

// importer writes pebble's tables directly. That needs neither memtables nor compactions, and a full disk is not fatal.
type importer struct {
	r       *Restoration
	options sstable.WriterOptions
	paths   []string
	table   *sstable.Writer // nil between two tables
	size    int             // bytes of the keys and values in the current table
}

func (im *importer) add(key, value []byte) error {
	if im.table == nil {
		fs := im.r.fs
		path := fs.PathJoin(im.r.Staged(), fmt.Sprintf("import-%d.sst", len(im.paths)))
		f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return err
		}
		im.table = sstable.NewWriter(objstorageprovider.NewFileWritable(f), im.options)
		im.paths = append(im.paths, path)
	}
	im.size += len(key) + len(value)
	if err := im.table.Set(key, value); err != nil || im.size < importTableBytes {
		return err
	}
	return im.closeTable()
}

func (im *importer) closeTable() (err error) {
	if im.table != nil {
		err = im.table.Close()
	}
	im.table, im.size = nil, 0
	return err
}

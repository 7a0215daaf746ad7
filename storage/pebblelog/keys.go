package pebblelog

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"time"

	"github.com/kcoord/kcoord/storage"
)

// Keys of the database. Shard ids (2 bytes) and offsets (8 bytes) are big endian, so pebble sorts the keys by shard and
// offset:
//
//	l shard baseOffset                 → a record batch, as in Kafka's log
//	k shard 0 entity 0                 → empty: the entity has a live record (a presence row)
//	k shard 0 entity 1 key             → row: the latest header record of the key
//	k shard 1 entity key               → row: the latest body record of the key
//	k shard 2 (no entity) key          → row: the latest orphan record of the key
//	k shard 3 entity class key producer→ row: a producer's pending record of the key
//	m shard                            → meta, such as the fold position
//	r …                                → see ReplicaSpace
//
// An entity is escaped (00 becomes 00 ff) and ends with 00 01. So no entity is a
// prefix of another, and the order of bytes is kept. Presence rows and headers are
// adjacent, so that a scan of the entities reads nothing else.
//
// Backups contain these keys and values. A new layout also needs a new format of backups.
const (
	spaceLog  = 'l'
	spaceKeys = 'k'
	spaceMeta = 'm'

	regionHeaders = 0
	regionBodies  = 1
	regionOrphans = 2
	regionPending = 3

	tagPresence = 0
	tagHeader   = 1
)

func shardKey(dst []byte, space byte, id storage.ShardID) []byte {
	return binary.BigEndian.AppendUint16(append(dst, space), uint16(id))
}

func logKey(dst []byte, id storage.ShardID, base storage.Offset) []byte {
	return binary.BigEndian.AppendUint64(shardKey(dst, spaceLog, id), uint64(base))
}

const logKeySize = 1 + 2 + 8

// baseOffset returns the base offset in a key of the log.
func baseOffset(key []byte) storage.Offset {
	return storage.Offset(binary.BigEndian.Uint64(key[3:logKeySize]))
}

func regionKey(dst []byte, id storage.ShardID, region byte) []byte {
	return append(shardKey(dst, spaceKeys, id), region)
}

func entityKey(dst []byte, id storage.ShardID, region byte, entity []byte) []byte {
	dst = regionKey(dst, id, region)
	for {
		i := bytes.IndexByte(entity, 0)
		if i < 0 {
			break
		}
		dst = append(append(dst, entity[:i+1]...), 0xff)
		entity = entity[i+1:]
	}
	return append(append(dst, entity...), 0, 1)
}

const regionKeySize = 1 + 2 + 1

func presenceKey(dst []byte, id storage.ShardID, entity []byte) []byte {
	return append(entityKey(dst, id, regionHeaders, entity), tagPresence)
}

// rowKey returns the database key of a row. The row contains the latest record that has the given record key.
func rowKey(dst []byte, id storage.ShardID, entity []byte, class storage.Class, key []byte) []byte {
	switch class {
	case storage.Header:
		dst = append(entityKey(dst, id, regionHeaders, entity), tagHeader)
	case storage.Body:
		dst = entityKey(dst, id, regionBodies, entity)
	default:
		dst = entityKey(dst, id, regionOrphans, nil)
	}
	return append(dst, key...)
}

// splitEntity splits the entity off a key of the key table. It appends the unescaped entity to buf.
func splitEntity(row, buf []byte) (entity, rest []byte, err error) {
	p := row[regionKeySize:]
	for {
		i := bytes.IndexByte(p, 0)
		if i < 0 || i+1 == len(p) {
			return nil, nil, fmt.Errorf("%w: key table: key %x has an entity without an end", storage.ErrCorrupt, row)
		}
		buf = append(buf, p[:i]...)
		end := p[i+1] == 1
		p = p[i+2:]
		if end {
			return buf, p, nil
		}
		buf = append(buf, 0)
	}
}

// splitRow splits a key of the key table. The key must not be that of a pending record. splitRow appends the unescaped
// entity to buf. A presence row has no record key.
func splitRow(row, buf []byte) (entity, key []byte, isPresence bool, err error) {
	entity, p, err := splitEntity(row, buf)
	if err != nil {
		return nil, nil, false, err
	}
	if row[regionKeySize-1] == regionHeaders {
		if len(p) == 0 {
			return nil, nil, false, fmt.Errorf("%w: key table: key %x has no tag", storage.ErrCorrupt, row)
		}
		isPresence = p[0] == tagPresence
		p = p[1:]
	}
	return entity, p, isPresence, nil
}

// pendingKey returns the key of the row with a producer's pending record.
func pendingKey(dst []byte, id storage.ShardID, entity []byte, class storage.Class, key []byte, producer int64) []byte {
	if class == storage.Orphan {
		entity = nil
	}
	dst = append(entityKey(dst, id, regionPending, entity), byte(class))
	return binary.BigEndian.AppendUint64(append(dst, key...), uint64(producer))
}

// pendingAt contains the parts of a key that pendingKey has built.
type pendingAt struct {
	entity, key []byte
	class       storage.Class
	producer    int64
}

// splitPending splits a key that pendingKey has built. It appends the unescaped entity to buf.
func splitPending(row, buf []byte) (pendingAt, error) {
	entity, p, err := splitEntity(row, buf)
	if err != nil {
		return pendingAt{}, err
	}
	if len(p) < 1+8 || p[0] > byte(storage.Orphan) {
		return pendingAt{}, fmt.Errorf("%w: key table: invalid key %x of a pending record", storage.ErrCorrupt, row)
	}
	at := len(p) - 8
	return pendingAt{entity, p[1:at], storage.Class(p[0]), int64(binary.BigEndian.Uint64(p[at:]))}, nil
}

// prefixEnd returns the first key after all keys with the prefix. It changes prefix in place.
//
// REQUIRES: prefix does not consist only of 0xff bytes. The first byte of a key is never 0xff.
func prefixEnd(prefix []byte) []byte {
	for i := len(prefix) - 1; ; i-- {
		if prefix[i] != 0xff {
			prefix[i]++
			return prefix[:i+1]
		}
	}
}

// row is a record in the key table.
type row struct {
	kind      byte
	epoch     int16 // only in a rowPending: the producer's epoch
	offset    int64
	timestamp int64
	control   int64  // only in a rowCommitted: the offset of the control record that committed the record
	value     []byte // nil only in a rowTombstone
}

const (
	rowTombstone = 0
	rowValue     = 1
	rowCommitted = 2 // a record that was committed in a transaction
	rowPending   = 3
)

// extra returns the number that a row stores after its offset and timestamp. For a committed row, that is the distance from its
// offset to that of the commit marker. For a pending row, it is the producer's epoch. For other rows, extra returns false.
func (r *row) extra() (int64, bool) {
	switch r.kind {
	case rowCommitted:
		return r.control - r.offset, true
	case rowPending:
		return int64(r.epoch), true
	}
	return 0, false
}

func (r *row) size() int {
	var buf [3 * binary.MaxVarintLen64]byte
	n := binary.PutUvarint(buf[:], uint64(r.offset))
	n += binary.PutVarint(buf[n:], r.timestamp)
	if x, has := r.extra(); has {
		n += binary.PutVarint(buf[n:], x)
	}
	return 1 + n + len(r.value)
}

// put encodes the row into dst, which must have the length size().
func (r *row) put(dst []byte) {
	dst[0] = r.kind
	n := 1 + binary.PutUvarint(dst[1:], uint64(r.offset))
	n += binary.PutVarint(dst[n:], r.timestamp)
	if x, has := r.extra(); has {
		n += binary.PutVarint(dst[n:], x)
	}
	copy(dst[n:], r.value)
}

// parseRow decodes a row. The row's value shares the memory of b.
func parseRow(b []byte) (row, error) {
	if len(b) < 3 || b[0] > rowPending {
		return row{}, fmt.Errorf("%w: key table: invalid row %x", storage.ErrCorrupt, b)
	}
	r := row{kind: b[0]}
	p := b[1:]
	offset, n := binary.Uvarint(p)
	if n <= 0 {
		return row{}, fmt.Errorf("%w: key table: invalid offset in row %x", storage.ErrCorrupt, b)
	}
	r.offset, p = int64(offset), p[n:]
	if r.timestamp, n = binary.Varint(p); n <= 0 {
		return row{}, fmt.Errorf("%w: key table: invalid timestamp in row %x", storage.ErrCorrupt, b)
	}
	p = p[n:]
	if _, has := r.extra(); has {
		x, n := binary.Varint(p)
		if n <= 0 {
			return row{}, fmt.Errorf("%w: key table: invalid transaction in row %x", storage.ErrCorrupt, b)
		}
		p = p[n:]
		if r.kind == rowPending {
			r.epoch = int16(x)
		} else {
			r.control = r.offset + x
		}
	}
	if r.kind != rowTombstone {
		r.value = p
	}
	return r, nil
}

// record returns the row as a non-transactional record, even if it was committed in a transaction.
func (r *row) record(key []byte) storage.Record {
	return storage.Record{Key: key, Value: r.value, Time: time.UnixMilli(r.timestamp).UTC()}
}

// pendingRecord returns a row of kind rowPending as a record of its transaction.
func (r *row) pendingRecord(key []byte, producer int64) storage.Record {
	rec := r.record(key)
	rec.Txn = storage.Txn{Producer: producer, Epoch: r.epoch, Kind: storage.Pending}
	return rec
}

// meta is a shard's state other than its records.
type meta struct {
	// folded is the fold position: the key table contains all records below it. It is the end of a batch.
	folded storage.Offset
	// index is the version of the storage.Index that chose the entity and the class of each row in the key table.
	index uint64
	// These sizes are in bytes, and cover the part of the log that has been copied to the key table. The field written is its
	// growth since the latest cleaning, and live is the size that this cleaning left. Both only decide when to clean again, so
	// they may be inaccurate.
	written, live int64
}

func (m *meta) encode() []byte {
	b := binary.AppendUvarint(nil, uint64(m.folded))
	b = binary.AppendUvarint(b, m.index)
	b = binary.AppendUvarint(b, uint64(m.written))
	return binary.AppendUvarint(b, uint64(m.live))
}

func parseMeta(b []byte) (meta, error) {
	var v [4]uint64
	p := b
	for i := range v {
		var n int
		if v[i], n = binary.Uvarint(p); n <= 0 {
			return meta{}, fmt.Errorf("%w: invalid meta row %x", storage.ErrCorrupt, b)
		}
		p = p[n:]
	}
	return meta{storage.Offset(v[0]), v[1], int64(v[2]), int64(v[3])}, nil
}

package pebblecheck

import (
	"bytes"
	"encoding/binary"
)

// The tags of the fields that precede the tables in a record of the MANIFEST.
const (
	tagComparer       = 1
	tagOldestWAL      = 2
	tagNextFile       = 3
	tagLastSequence   = 4
	tagCreatedBacking = 105
	tagRemovedBacking = 106
)

// firstSequence is the sequence number of the first batch in a database.
const firstSequence = 10

// manifest is the part of a MANIFEST that concerns the WALs.
type manifest struct {
	number       uint64
	oldestWAL    uint64 // WALs with lower numbers are flushed
	nextSequence uint64 // all flushed batches have lower sequence numbers
}

func (d *Database) readManifest(number uint64) error {
	name := manifestFiles.name(number)
	data, err := d.read(name)
	if err != nil {
		return err
	}
	d.manifest = manifest{number: number, nextSequence: firstSequence}
	f, count := recordFile{data: data}, 0
	for record := range f.records() {
		d.manifest.apply(record)
		count++
	}
	// Pebble syncs two records before it switches to a new MANIFEST. Only a database's first MANIFEST may have a single record.
	if count == 0 || count == 1 && number > 1 {
		return damagedAt(name, f.end)
	}
	for c := range f.laterChunks() {
		if c.isFirst {
			return damagedAt(name, f.end)
		}
	}
	return nil
}

// apply reads the first fields of a record. Pebble validates the whole record later.
func (m *manifest) apply(record []byte) {
	fields := bytes.NewBuffer(record)
	next := func() uint64 {
		n, _ := binary.ReadUvarint(fields) // 0 at the end of the record, and no field has the tag 0
		return n
	}
	for {
		switch tag, value := next(), next(); tag {
		case tagComparer:
			fields.Next(int(min(value, uint64(fields.Len()))))
		case tagOldestWAL:
			m.oldestWAL = value
		case tagLastSequence:
			m.nextSequence = max(m.nextSequence, value+1)
		case tagCreatedBacking:
			next()
		case tagNextFile, tagRemovedBacking:
		default:
			return
		}
	}
}

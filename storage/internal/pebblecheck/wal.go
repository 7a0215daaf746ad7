package pebblecheck

import (
	"bytes"
	"encoding/binary"
	"slices"

	"github.com/cockroachdb/pebble/v2/batchrepr"
)

// sectorSize is the smallest unit that a disk writes completely or not at all.
const sectorSize = 512

// checkWALs checks the WALs that pebble replays.
func (d *Database) checkWALs() error {
	live := slices.DeleteFunc(walFiles.numbers(d.names), func(n uint64) bool { return n < d.manifest.oldestWAL })
	synced, err := d.readEnd()
	if err != nil {
		return err
	}
	if err := d.checkWALsExist(live, synced); err != nil {
		return err
	}
	next := d.manifest.nextSequence
	for i, number := range live {
		name := walFiles.name(number)
		data, err := d.read(name)
		if err != nil {
			return err
		}
		f := recordFile{data: data, walNumber: uint32(number)}
		for record := range f.records() {
			batch, ok := batchrepr.ReadHeader(record)
			if !ok || uint64(batch.SeqNum) > next {
				return damaged("writes are missing before byte %d of %s", f.end, name)
			}
			next = uint64(batch.SeqNum) + uint64(batch.Count)
		}
		if !f.hasTrailer() && (i < len(live)-1 || !f.mayBeTorn()) {
			return damagedAt(name, f.end)
		}
		if number == synced.wal && uint64(f.end) < synced.length {
			return damaged("the last writes are lost: %s is readable up to byte %d, but %d bytes were synced", name, f.end, synced.length)
		}
	}
	return nil
}

// checkWALsExist checks that the oldest and the newest WAL exist. A missing WAL between them shows as a gap in the sequence
// numbers.
//
// The MANIFEST stores the number of the oldest WAL (oldestWAL), but that number does not always have a file. All files take their
// numbers from one counter. While pebble opens a database, it sets oldestWAL to a number without a file. It then creates a
// MANIFEST, a WAL and an OPTIONS file, in this order. Each later value of oldestWAL has a file.
//
// So oldestWAL must have a file in two cases. In the first, oldestWAL is higher than the number of the MANIFEST. But pebble also
// replaces a MANIFEST that is too large, and the new MANIFEST gets a higher number. So there is a second case: oldestWAL is
// higher than the number of the OPTIONS file. This case applies only if pebble had finished opening, which a file from NoteWAL
// proves.
func (d *Database) checkWALsExist(live []uint64, synced syncedEnd) error {
	m, created := d.manifest, noteFiles.numbers(d.names)
	if m.oldestWAL > m.number || optionsFiles.newest(d.names) < m.oldestWAL && m.oldestWAL <= noteFiles.newest(d.names) {
		created = append(created, m.oldestWAL)
	}
	if synced.length > 0 {
		created = append(created, synced.wal)
	}
	for _, number := range created {
		if number >= m.oldestWAL && !slices.Contains(live, number) {
			return damaged("%s is missing, or the end of %s is lost", walFiles.name(number), manifestFiles.name(m.number))
		}
	}
	for _, options := range optionsFiles.numbers(d.names) {
		if options > m.oldestWAL && (len(live) == 0 || live[0] > options) {
			return damaged("a .log file is missing, or the end of %s is lost", manifestFiles.name(m.number))
		}
	}
	return nil
}

// hasTrailer reports whether the records end where pebble has closed the WAL.
func (f *recordFile) hasTrailer() bool {
	trailer := binary.LittleEndian.AppendUint32([]byte{typeAt: 5}, f.walNumber+1)
	return bytes.HasPrefix(f.data[f.end:], trailer)
}

// mayBeTorn reports whether a crash can have caused the bad chunk at which the records of a WAL end.
func (f *recordFile) mayBeTorn() bool {
	previous, distinct := f.syncOffset, 0
	for c := range f.laterChunks() {
		if c.header == plainWALHeader { // only a database's first WAL has this header; it lacks sync offsets, but is never a recycled file
			return c.at == f.end || f.hasUnwrittenSector(c.at)
		}
		if c.syncOffset < previous || c.syncOffset > uint64(c.at) {
			continue // not a real chunk, but stored data that looks like one
		}
		if distinct == 0 || c.syncOffset > previous {
			previous = c.syncOffset
			distinct++
		}
		// The bad chunk is damaged, and not merely torn, if a later chunk proves that the bad chunk was synced. There are two
		// proofs. One is a sync offset beyond the start of the bad chunk. But sync offsets are too low unless WrapWAL has
		// corrected them. So the other proof is a sync offset that changes twice in the later chunks, because each change shows a
		// sync. The first of these syncs may have begun before the bad chunk was written. The second began afterwards, so it has
		// covered the bad chunk.
		if c.syncOffset > uint64(f.end) || distinct > 2 {
			return false
		}
	}
	return true
}

// hasUnwrittenSector reports whether a disk sector in the byte range [f.end, to) contains only zeros. The bad chunk begins at
// f.end. In the first sector, the bytes before f.end are ignored.
func (f *recordFile) hasUnwrittenSector(to int) bool {
	for at := f.end; at < to; {
		end := min(at-at%sectorSize+sectorSize, len(f.data))
		if isZero(f.data[at:end]) {
			return true
		}
		at = end
	}
	return false
}

package pebblecheck

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	// endFile is the file that records how far the newest WAL was synced (see syncedEnd). Pebble ignores it. Its name sorts
	// before the names of the WALs. So a program that copies an open database in the order of the names copies endFile first, and
	// the copy never points beyond the end of the copied WAL.
	endFile = "000000.synced"
	// endFile contains the WAL's number, the synced length and a checksum, in little-endian order.
	endChecksumAt, endSize = 16, 20
)

// syncedEnd records how much of a WAL is known to be valid and synced to disk: the WAL's number, and a length in bytes. The zero
// value means that nothing is known.
type syncedEnd struct{ wal, length uint64 }

// endWriter records in a file how far one WAL was synced. It never syncs that file, and ignores failed writes, because an older,
// shorter length is still true.
type endWriter struct {
	fs   vfs.FS
	path string
	wal  uint64

	file   vfs.File // nil until it could be opened
	buffer [endSize]byte
}

func (w *endWriter) write(length uint64) {
	if w.file == nil {
		f, err := w.fs.OpenReadWrite(w.path, vfs.WriteCategoryUnspecified)
		if err != nil {
			return
		}
		w.file = f
	}
	b := binary.LittleEndian.AppendUint64(w.buffer[:0], w.wal)
	b = binary.LittleEndian.AppendUint64(b, length)
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
	_, _ = w.file.WriteAt(b, 0)
}

func (w *endWriter) close() {
	if w.file != nil {
		_ = w.file.Close()
	}
}

// readEnd reads from endFile how far the newest WAL was synced. It returns the zero value if the file is missing or torn.
func (d *Database) readEnd() (syncedEnd, error) {
	if !slices.Contains(d.names, endFile) {
		return syncedEnd{}, nil
	}
	b, err := d.read(endFile)
	if err != nil {
		return syncedEnd{}, err
	}
	if len(b) < endSize || binary.LittleEndian.Uint32(b[endChecksumAt:]) != crc32.Checksum(b[:endChecksumAt], castagnoli) {
		return syncedEnd{}, nil
	}
	return syncedEnd{wal: binary.LittleEndian.Uint64(b), length: binary.LittleEndian.Uint64(b[8:])}, nil
}

// ForgetEnd deletes the file that records how far the newest WAL was synced. Check then accepts a closed database that lacks its
// last writes.
func ForgetEnd(fs vfs.FS, dir string) error {
	switch err := fs.Remove(fs.PathJoin(dir, endFile)); {
	case errors.Is(err, os.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return syncAndClose(fs.OpenDir(dir))
}

package pebblelog

import (
	"bufio"
	"errors"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// tableBuffer is the size of a write to a table. Pebble writes each block of 4 KiB by itself, and these system calls
// took a third of a compaction's time.
const tableBuffer = 256 << 10

// tableFS buffers the writes to pebble's tables.
type tableFS struct{ vfs.FS }

func (fs tableFS) Unwrap() vfs.FS { return fs.FS }

func (fs tableFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, c)
	if err != nil || !strings.HasSuffix(name, ".sst") {
		return f, err
	}
	return tableFile{f, bufio.NewWriterSize(f, tableBuffer)}, nil
}

// tableFile is a table that is being written. Pebble only appends to it, and opens it again for reading.
type tableFile struct {
	vfs.File
	buffer *bufio.Writer
}

func (f tableFile) Write(p []byte) (int, error) { return f.buffer.Write(p) }

func (f tableFile) Sync() error { return errors.Join(f.buffer.Flush(), f.File.Sync()) }

func (f tableFile) SyncData() error { return errors.Join(f.buffer.Flush(), f.File.SyncData()) }

func (f tableFile) SyncTo(length int64) (fullSync bool, err error) {
	if err := f.buffer.Flush(); err != nil {
		return false, err
	}
	return f.File.SyncTo(length)
}

func (f tableFile) Close() error { return errors.Join(f.buffer.Flush(), f.File.Close()) }

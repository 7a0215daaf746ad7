package pebblecheck

import (
	"encoding/binary"
	"errors"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// NoteWAL creates an empty file whose name contains the number of the newest WAL. Pebble ignores the file. Without it, Check
// could not tell a lost WAL from a crash just before that WAL was created. The file needs no sync, because a stale or missing
// file is harmless.
//
// REQUIRES: the folder was synced after the WAL was created, and pebble.Open has returned. The WAL that pebble.Open creates needs
// no such file: pebble writes the OPTIONS file afterwards, which proves that the WAL existed.
func NoteWAL(fs vfs.FS, dir string, number uint64) error {
	names, err := fs.List(dir)
	if err != nil {
		return err
	}
	f, err := fs.Create(fs.PathJoin(dir, noteFiles.name(number)), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	err = f.Close()
	for _, old := range noteFiles.numbers(names) {
		if old != number {
			err = errors.Join(err, fs.Remove(fs.PathJoin(dir, noteFiles.name(old))))
		}
	}
	return err
}

// WrapWAL wraps a WAL that pebble is about to write. The wrapper corrects the sync offset in each chunk's header, which says how
// many bytes of the WAL are already synced. Pebble's own value leaves out each write that fills a block, so that value is far too
// low after large batches.
//
// After each sync, the wrapper also stores the synced length in a file beside the WAL. It writes that file through fs. Calls of
// fs must not wait for disk space.
func WrapWAL(wal vfs.File, fs vfs.FS, path string) vfs.File {
	number, _ := walFiles.number(fs.PathBase(path))
	return &correctedWAL{File: wal, end: &endWriter{fs: fs, path: fs.PathJoin(fs.PathDir(path), endFile), wal: number}}
}

type correctedWAL struct {
	vfs.File
	written, synced uint64
	chunksEnd       uint64     // the position in the file after the last chunk, before any padding or trailer
	end             *endWriter // may be nil
}

// Write corrects the chunk headers in p in place; vfs.File allows Write to modify p. Each write of pebble consists of whole
// chunks of one block, followed by padding or the trailer.
func (f *correctedWAL) Write(p []byte) (int, error) {
	for rest := p; ; {
		c, ok := parseChunk(rest)
		if !ok || c.header != syncWALHeader {
			break
		}
		binary.LittleEndian.PutUint64(rest[syncOffsetAt:], f.synced)
		binary.LittleEndian.PutUint32(rest, checksum(rest[:c.size()]))
		rest = rest[c.size():]
		f.chunksEnd = f.written + uint64(len(p)-len(rest))
	}
	n, err := f.File.Write(p)
	f.written += uint64(n)
	return n, err
}

func (f *correctedWAL) Sync() error { return f.afterSync(f.File.Sync()) }

func (f *correctedWAL) SyncData() error { return f.afterSync(f.File.SyncData()) }

func (f *correctedWAL) afterSync(err error) error {
	if err != nil {
		return err
	}
	if f.end != nil && f.synced < f.chunksEnd && f.chunksEnd <= f.written { // after a failed write, chunksEnd may be beyond written
		f.end.write(f.chunksEnd)
	}
	f.synced = f.written
	return nil
}

func (f *correctedWAL) Close() error {
	if f.end != nil {
		f.end.close()
	}
	return f.File.Close()
}

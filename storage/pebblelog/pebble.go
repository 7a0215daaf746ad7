package pebblelog

import (
	"bufio"
	"errors"
	"fmt"
	"strings"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/internal/spacefs"
	"github.com/kcoord/kcoord/storage/internal/writebehind"
)

func (b *Backend) pebbleOptions() *pebble.Options {
	events := b.events()
	dir := b.opts.FS.PathJoin(b.dir, dbFolder)
	watch := watchFS{spacefs.Wrap(b.opts.FS, dir, b.opts.Space), b.opts.FS, dir, b.opts.Writes, func(err error) {
		if !b.opening.Load() && !b.closing.Load() && !errors.Is(err, spacefs.ErrPostponed) {
			b.fail(err)
		}
	}}
	o := &pebble.Options{
		FS:                 tableFS{watch},
		FormatMajorVersion: pebble.FormatTableFormatV6, // fixed, because it decides which releases can read the folder
		CacheSize:          b.opts.CacheBytes,
		MemTableSize:       b.opts.MemTableBytes,
		MaxOpenFiles:       b.opts.MaxOpenFiles,
		// Writes wait when more than two memtables are waiting for their flush.
		MemTableStopWritesThreshold: 3,
		// This threshold is a compromise. L0 must stay small, because every Load reads it. But compactions of L0 must be rare,
		// because each may rewrite the whole key table.
		L0CompactionThreshold: 8,
		// Compactions are delayed after a start, so L0 needs room for everything that is flushed until then.
		L0StopWritesThreshold: stopWrites,
		Logger:                logger{b},
		EventListener:         events,
	}
	if b.opts.Space != nil {
		unit := b.opts.Space.Unit()
		o.LBaseMaxBytes, o.TargetFileSizes[0], o.MaxManifestFileSize = 4*unit, unit/8, unit/4
	}
	o.Experimental.CompactionScheduler = &b.compactions
	// Tables are not compressed, because most records are superseded before they are read. For a commit of ten
	// partitions, compression took a fifth of the CPU time.
	o.ApplyCompressionSettings(func() pebble.DBCompressionSettings {
		return pebble.UniformDBCompressionSettings(sstable.NoCompression)
	})
	return o
}

// writeBehind wraps a file system in one that queues writes while the disk is full. Pebble can then still open, and the shards
// can update their key tables. This works even if the reserved disk space is gone or cannot be used.
func (b *Backend) writeBehind(fs vfs.FS) *writebehind.FS {
	return writebehind.Wrap(fs, writebehind.Options{
		MaxBytes: 16 * b.opts.Space.Unit(), Failed: b.fail, Direct: spacefs.Compaction,
		IsNeeded: func() bool { return b.opening.Load() || b.opts.Space.Usage().Level >= diskspace.Exhausted },
	})
}

// write applies a batch. If the WAL has failed before, pebble panics while it holds its mutex. In this case, write
// returns the backend's failure. Any other panic is a bug.
func (b *Backend) write(batch *pebble.Batch, sync bool) (err error) {
	if err := b.err(); err != nil {
		return err
	}
	b.walCopy.RLock()
	defer b.walCopy.RUnlock()
	defer func() {
		if r := recover(); r != nil {
			if err = b.err(); err == nil {
				panic(r)
			}
			b.pebblePanicked.Store(true)
		}
	}()
	if sync {
		if err := b.db.ApplyNoSyncWait(batch, pebble.Sync); err != nil {
			return err
		}
		err = errors.Join(batch.SyncWait(), b.behind.Wait())
	} else {
		err = b.db.Apply(batch, pebble.NoSync)
	}
	return errors.Join(err, b.err())
}

// logger forwards pebble's messages. A fatal message ends the backend.
type logger struct{ b *Backend }

func (l logger) Infof(format string, args ...any)  { l.b.opts.Logf(format, args...) }
func (l logger) Errorf(format string, args ...any) { l.b.opts.Logf(format, args...) }
func (l logger) Fatalf(format string, args ...any) {
	l.b.fail(fmt.Errorf(format, args...))
}

// events makes errors of pebble's background work fatal. Otherwise pebble would retry a failed flush forever, until
// writes hang. The same can happen while pebble opens, when it flushes the records that a crash has left.
func (b *Backend) events() *pebble.EventListener {
	return &pebble.EventListener{
		// Start the compactions from another goroutine, because pebble holds a lock here that Start needs.
		WriteStallBegin: func(pebble.WriteStallBeginInfo) { go b.compactions.Start() },
		BackgroundError: func(err error) {
			if errors.Is(err, spacefs.ErrPostponed) {
				b.lacksRoom.Store(true)
				b.compactions.Postpone()
			} else if !errors.Is(err, pebble.ErrCancelledCompaction) && !b.closing.Load() {
				b.fail(fmt.Errorf("in the background: %w", err))
			}
		},
		// Pebble detects some wrong uses of SingleDelete, and reports them here.
		PossibleAPIMisuse: func(info pebble.PossibleAPIMisuseInfo) { b.opts.Logf("%s", info) },
		DataCorruption: func(info pebble.DataCorruptionInfo) {
			b.fail(fmt.Errorf("read %s: %w: %w", info.Path, storage.ErrCorrupt, info.Details))
		},
	}
}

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

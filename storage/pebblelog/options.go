package pebblelog

import (
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/internal/diskspace"
)

// Options configure a Backend. The defaults are for production.
type Options struct {
	// IndexVersion is the version of the Index. Increase it when the Index assigns keys differently, for example
	// because it knows more of them. A shard's key table is then rebuilt when the shard is opened.
	IndexVersion uint64

	// Replicated opens the folder as a replica in a quorum: records are written through Lead and Apply. From then on,
	// the folder cannot be opened without this option. Only package raftlog sets it.
	Replicated bool

	// FoldBytes is how much of a shard's log may be missing from the key table before the backend folds it, which means copying
	// it there. The default is 1 MiB. FoldTotalBytes is the same limit for all shards together. The default is 8 MiB. Batches
	// count with their uncompressed size. Superseded batches count with their size in the log, because a fold deletes them
	// without reading them.
	//
	// The limits keep a start after a crash short. FoldTotalBytes should be well below MemTableBytes, because folds then delete
	// most superseded records before pebble writes them to a table. A low limit does not help if many batches are deferred (see
	// DeferredBytes), because these outlast a memtable anyway. So the effective limit for all shards is the larger of
	// FoldTotalBytes and a third of the deferred bytes.
	FoldBytes, FoldTotalBytes int64

	// DeferredBytes lets batches with live records stay out of the key table for longer than FoldBytes and FoldTotalBytes allow.
	// It limits the total size of these batches. Later records can then supersede them before they are copied, even if very many
	// entities write in turn. This saves most writes to the key table, but makes a start after a crash longer. The default is 0.
	DeferredBytes int64

	// CleanBytes is how much a shard's log must grow before it is cleaned again. The default is 4 MiB.
	CleanBytes int64
	// TombstoneRetention is how long tombstones stay in the log. The default is 24 h.
	TombstoneRetention time.Duration
	// IsDisposable reports whether a key belongs to bulky data that no reader of the log depends on. It applies to orphans, which
	// are the records without an entity. The next cleaning deletes the tombstone of such a key. After many such deletions, the
	// shard frees their disk space without waiting for further writes. The default is false for all keys.
	IsDisposable func(key []byte) bool
	// Now returns the time that is compared with the times of tombstones. The default is time.Now.
	Now func() time.Time

	// CacheBytes is the size of pebble's block cache. The default is 40 MiB. MemTableBytes is the size of a memtable.
	// The default is 16 MiB. There are usually two memtables, and pebble takes their memory from the cache.
	CacheBytes    int64
	MemTableBytes uint64

	// MaxOpenFiles is roughly how many tables pebble keeps open. The default is 1,000.
	MaxOpenFiles int

	// Fatal is called once, when records can no longer be made durable: after a failed write or sync,
	// or because of damaged data. The error contains the cause and what to do. By default, Fatal prints it to stderr
	// and exits with status 70. If Fatal returns, every open log's durable callback gets the error, and the backend can
	// only be closed.
	Fatal func(error)
	// Logf gets pebble's own messages. By default they are dropped.
	Logf func(format string, args ...any)

	// Writes measures how long the database's writes and syncs take. The default is a new WriteTimer.
	Writes *WriteTimer

	// Space lets the backend survive a full disk, and lowers its size limits on a small disk. Without it, a full disk is fatal.
	Space *diskspace.Disk

	// FS is the file system. The default is that of the operating system.
	FS vfs.FS
}

func (o *Options) setDefaults() {
	if o.Space != nil {
		setDefault(&o.MemTableBytes, uint64(o.Space.Unit()))
		setDefault(&o.FoldTotalBytes, o.Space.Unit()/2)
		o.DeferredBytes = min(o.DeferredBytes, maxDeferredUnits*o.Space.Unit())
	}
	setDefault(&o.FoldBytes, 1<<20)
	setDefault(&o.FoldTotalBytes, 8<<20)
	setDefault(&o.CleanBytes, 4<<20)
	setDefault(&o.TombstoneRetention, 24*time.Hour)
	setDefault(&o.CacheBytes, 40<<20)
	setDefault(&o.MemTableBytes, 16<<20)
	setDefault(&o.Writes, new(WriteTimer))
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.IsDisposable == nil {
		o.IsDisposable = func([]byte) bool { return false }
	}
	if o.Fatal == nil {
		o.Fatal = exit
	}
	if o.Logf == nil {
		o.Logf = func(string, ...any) {}
	}
	if o.FS == nil {
		o.FS = vfs.Default
	}
}

func setDefault[T comparable](v *T, to T) {
	var zero T
	if *v == zero {
		*v = to
	}
}

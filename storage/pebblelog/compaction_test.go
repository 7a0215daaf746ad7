package pebblelog

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/internal/diskspace/diskspacetest"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/internal/spacefs"
)

// TestNoCompactionAtOpen opens a folder that needs compactions, after a crash. The compactions must wait until the
// scheduler's method start is called.
func TestNoCompactionAtOpen(t *testing.T) {
	fs := vfs.NewCrashableMem()
	opts := noFoldOptions(fs)
	opts.MemTableBytes = 4 << 20 // so large that pebble does not flush by itself
	b := mustOpen(t, "data", opts)
	b.compactionTimer.Stop()
	log, d := openShard(t, b, 0)
	for i := range 8 { // each round adds one sublevel to L0
		if err := log.Append(many(i)); err != nil {
			t.Fatal(err)
		}
		d.Wait(t, log.End())
		if err := b.shards[0].fold(); err != nil {
			t.Fatal(err)
		}
		if err := b.db.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	after := fs.CrashClone(vfs.CrashCloneCfg{})
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	opts.FS = after
	b = mustOpen(t, "data", opts)
	defer b.Close()
	b.compactionTimer.Stop()
	if m := b.db.Metrics(); m.Levels[0].Sublevels < 8 || m.Compact.Count+m.Compact.NumInProgress > 0 {
		t.Fatalf("%d levels in L0, %d compactions and %d in progress; compactions must wait", m.Levels[0].Sublevels, m.Compact.Count, m.Compact.NumInProgress)
	}
	done := make(chan error, 1)
	go func() { done <- b.db.Compact(t.Context(), []byte{spaceKeys}, []byte{spaceLog + 1}, false) }()
	b.compactions.Start()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if m := b.db.Metrics(); m.Levels[0].Sublevels > 0 {
		t.Fatalf("%d levels in L0 after a compaction", m.Levels[0].Sublevels)
	}
}

// TestNoCompactionDelayWithFullL0: there is no delay if L0 already has many sublevels. Otherwise a process that always
// ends within the delay would never compact.
func TestNoCompactionDelayWithFullL0(t *testing.T) {
	b := mustOpen(t, "data", noFoldOptions(vfs.NewMem()))
	defer b.Close()
	b.compactionTimer.Stop()
	log, d := openShard(t, b, 0)
	for levels := range int32(stopWrites / 2) {
		if delay := b.compactionDelay(); delay != maxCompactionDelay {
			t.Fatalf("a delay of %v with %d sublevels in L0", delay, levels)
		}
		if err := log.Append(many(int(levels))); err != nil {
			t.Fatal(err)
		}
		d.Wait(t, log.End())
		if err := b.db.Flush(); err != nil {
			t.Fatal(err)
		}
		if err := b.shards[0].fold(); err != nil {
			t.Fatal(err)
		}
	}
	if delay := b.compactionDelay(); delay != 0 {
		t.Fatalf("a delay of %v with half of the sublevels that stop writes", delay)
	}
}

// many(i) returns records that leave one live batch after a fold.
func many(i int) (recs []storage.Record) {
	for k := range 10 {
		recs = append(recs, body("e", fmt.Sprint(k), fmt.Sprint(i)))
	}
	return recs
}

// TestStalledWritesStartCompactions: stalled writes start the compactions. Otherwise the writes would wait until the
// delay is over.
func TestStalledWritesStartCompactions(t *testing.T) {
	opts := smallOptions(vfs.NewMem())
	b := mustOpen(t, "data", opts)
	defer b.Close()
	b.compactionTimer.Stop()
	log, d := openShard(t, b, 0)
	value := string(bytes.Repeat([]byte("some compressible text. "), 4000))
	for i := range 100 { // each round flushes at least one memtable
		if err := log.Append([]storage.Record{body("e", fmt.Sprint(i), value)}); err != nil {
			t.Fatal(err)
		}
		d.Wait(t, log.End())
		if err := b.db.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	if m := b.db.Metrics(); m.Compact.Count+m.Compact.NumInProgress == 0 {
		t.Fatalf("%d levels in L0, and nothing was compacted", m.Levels[0].Sublevels)
	}
}

// Pebble repeats its own compaction until it fits, and runs no manual one before. If the reclaimer waited for that, it would
// never flush the deletions that make room.
func TestManualCompactionEndsIfPebblesOwnDoesNotFit(t *testing.T) {
	space := diskspacetest.New(t.Context(), 1<<30)
	opts := noFoldOptions(vfs.NewMem())
	opts.Space, opts.MemTableBytes = space.Disk, 4<<20
	b := mustOpen(t, "data", opts)
	defer b.Close()
	b.compactionTimer.Stop()
	log, d := openShard(t, b, 0)
	for i := range 8 {
		succeed(t, log.Append(many(i)))
		d.Wait(t, log.End())
		succeed(t, b.shards[0].fold(), b.db.Flush())
	}
	space.Leave(space.Unit() / 2) // the reclaimer then starts the compactions
	for range 2 {                 // the second call begins during the pause
		if err := b.compactRange([]byte{0}, []byte{0xff}); !errors.Is(err, spacefs.ErrPostponed) {
			t.Fatalf("the compaction has ended with %v", err)
		}
	}
}

// Without room, a cleaning deletes the dead batches before the first one that is partly live. It must keep the later tombstone,
// because that batch still has the deleted record.
func TestCleaningWithoutRoomRewritesNothing(t *testing.T) {
	b := mustOpen(t, "data", noFoldOptions(vfs.NewMem()))
	defer b.Close()
	log, durable := openShard(t, b, 0)
	deletion := body("e", "b", "")
	deletion.Value = nil
	for _, step := range [][]storage.Record{{body("e", "a", "old")}, {body("e", "a", "new"), body("e", "b", "deleted")}, {deletion}} {
		succeed(t, log.Append(step))
		durable.Wait(t, log.End())
		succeed(t, b.shards[0].fold())
	}
	expect := func(wantErr error, wantLeft string) {
		t.Helper()
		err := b.shards[0].cleanIfRoom(func(storage.Offset, []byte) bool { return true })
		var left []storage.Offset
		succeed(t, log.Read(0, func(at storage.Offset, _ storage.Record) error { left = append(left, at); return nil }))
		if !errors.Is(err, wantErr) || fmt.Sprint(left) != wantLeft {
			t.Errorf("the records at %v are left, want %s; the error is %v", left, wantLeft, err)
		}
	}
	b.lacksRoom.Store(true)
	expect(spacefs.ErrPostponed, "[1 2 3]")
	b.lacksRoom.Store(false)
	expect(nil, "[1]")
}

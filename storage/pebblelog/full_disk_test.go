package pebblelog

import (
	"errors"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/diskspace/diskspacetest"
	"github.com/kcoord/kcoord/storage"
)

// blockedStart is a backend that has started on a disk without usable space.
type blockedStart struct {
	*Backend
	killedFolder
	files *vfs.MemFS
	space *diskspacetest.Disk

	mu       sync.Mutex
	writeErr error
	observe  func() // runs before each change of the disk
}

// startBlocked imitates ext4 after root has filled it: the reserve exists, but giving it up makes no room.
func startBlocked(t *testing.T, script string) *blockedStart {
	s := &blockedStart{killedFolder: newKilledFolder(t, script), space: diskspacetest.New(t.Context(), 1<<30), writeErr: syscall.ENOSPC}
	s.files, s.observe = s.disk(t), func() {}
	for _, path := range append(s.paths(""), "", "data") {
		if !strings.HasSuffix(path, walSuffix) { // the killed process has not synced its WALs
			f, err := s.files.Open(path)
			succeed(t, err, f.Sync(), f.Close())
		}
	}
	s.space.Fill(diskspace.Full)
	o := damageOptions(errorfs.Wrap(s.files, errorfs.InjectorFunc(s.inject)))
	o.Space = s.space.Disk
	s.Backend = mustOpen(t, "data", o)
	return s
}

func (s *blockedStart) inject(op errorfs.Op) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if op.Kind == errorfs.OpFileWrite && s.writeErr != nil {
		return s.writeErr
	}
	if op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
		s.observe()
	}
	return nil
}

func (s *blockedStart) unblock(writeErr error, observe func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.writeErr, s.observe = writeErr, observe
}

func (s *blockedStart) expectAcknowledged(t *testing.T, b *Backend) {
	t.Helper()
	got, err := served(b)
	succeed(t, err)
	if got != s.acknowledged {
		t.Fatalf("served:\n%sacknowledged:\n%s", got, s.acknowledged)
	}
}

// commit appends one step to shard 2, and calls a function when the backend reports it.
func (s *blockedStart) commit(t *testing.T, reported func(error)) {
	log, err := s.Open(2, func(_ storage.Offset, err error) { reported(err) })
	succeed(t, err, log.Append(stepRecords(0)))
}

// TestStartWithoutSpace reads without space. Then it loses power before each of the changes that have waited.
func TestStartWithoutSpace(t *testing.T) {
	for _, script := range []string{"sprLsLs", "sspfssr"} {
		s := startBlocked(t, script)
		if !s.space.IsBlocked() {
			t.Error("the disk does not count as blocked after the start")
		}
		s.expectAcknowledged(t, s.Backend)
		succeed(t, s.db.Flush())
		s.db.TestOnlyWaitForCleaning()
		s.expectAcknowledged(t, s.Backend)

		s.space.Fill(diskspace.Blocked) // so that no compaction changes the files while they are copied
		var crashes []vfs.FS
		rng := rand.New(rand.NewPCG(1, 1))
		s.unblock(nil, func() {
			for _, percent := range []int{0, 50, 100} {
				crashes = append(crashes, s.files.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng}))
			}
		})
		succeed(t, s.behind.Wait())
		s.unblock(nil, func() {})
		succeed(t, s.Close())
		for _, after := range append(crashes, s.files) {
			b := mustOpen(t, "data", damageOptions(after))
			s.expectAcknowledged(t, b)
			succeed(t, b.Close())
		}
	}
}

func TestCommitWaitsForSpace(t *testing.T) {
	s := startBlocked(t, "sfs")
	crashed := make(chan vfs.FS, 1)
	s.commit(t, func(error) { crashed <- s.files.CrashClone(vfs.CrashCloneCfg{}) })
	s.unblock(nil, func() {})
	b := mustOpen(t, "data", damageOptions(<-crashed))
	verifySteps(t, b, 2, stepKeys)
	succeed(t, b.Close(), s.Close())
}

func TestCheckpointWaitsForSpace(t *testing.T) {
	s := startBlocked(t, "sfs")
	s.unblock(nil, func() {})
	_, err := s.Checkpoint("copy")
	succeed(t, err, s.Close())
	b := mustOpen(t, "copy", damageOptions(s.files))
	s.expectAcknowledged(t, b)
	succeed(t, b.Close())
}

func TestFailureAfterStartWithoutSpace(t *testing.T) {
	s := startBlocked(t, "sfs")
	reported := make(chan error, 1)
	s.commit(t, func(err error) { reported <- err })
	s.unblock(syscall.EIO, func() {})
	if err := <-reported; !errors.Is(err, syscall.EIO) {
		t.Errorf("the commit has ended with %v", err)
	}
	if s.Close() == nil {
		t.Error("Close has hidden the failure")
	}
}

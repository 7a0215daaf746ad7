package raftlog

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
)

func TestDamagedSenderEnds(t *testing.T) {
	for _, kind := range []string{".sst", "MANIFEST"} {
		disk := vfs.NewMem()
		o := options(disk)
		o.Log.Fatal = func(error) {}
		s := get(Open("data", logtest.Index, o))
		must(s.Append(Vote{Term: 1}, nil, true))
		stream(s) // writes a table
		for _, name := range get(disk.List("data/db")) {
			if strings.Contains(name, kind) {
				f := get(disk.OpenReadWrite("data/db/"+name, vfs.WriteCategoryUnspecified))
				get(f.WriteAt([]byte("damage"), 10))
				must(f.Close())
			}
		}
		snap, err := s.Snapshot()
		if err == nil {
			err = errors.Join(snap.Send(io.Discard), snap.Close())
		}
		if failure := s.Close(); !errors.Is(err, storage.ErrCorrupt) || !errors.Is(failure, storage.ErrCorrupt) {
			t.Errorf("%s: the snapshot has failed with %v, and the store with %v", kind, err, failure)
		}
	}
}

// TestSnapshotOfDamagedSenderIsRefused receives damaged files with a correct checksum, as older releases send them.
func TestSnapshotOfDamagedSenderIsRefused(t *testing.T) {
	c := newCluster(t, 2)
	write(t, c.serve(0), "a", "1")
	intact := stream(c.stores[0])
	r := bytes.NewReader(intact)
	files := get(readManifest(r)).Files
	at := len(intact) - r.Len()
	for _, f := range files {
		if strings.HasSuffix(f.Name, ".sst") || strings.HasPrefix(f.Name, "db/MANIFEST") {
			damaged := slices.Clone(intact[:len(intact)-sha256.Size])
			damaged[at+10] ^= 1
			sum := sha256.Sum256(damaged)
			if _, err := c.stores[1].Receive(bytes.NewReader(append(damaged, sum[:]...))); !errors.Is(err, storage.ErrCorrupt) {
				t.Errorf("%s: %v", f.Name, err)
			}
		}
		at += int(f.Size)
	}
}

// TestEachFailedRead lets one read of a table fail at a time. A result must be complete, or an error.
func TestEachFailedRead(t *testing.T) {
	c := newCluster(t, 1)
	term := c.serve(0)
	for _, entity := range []string{"a", "b", "c"} {
		write(t, term, entity, strings.Repeat(entity, 5000))
	}
	c.depose()
	must(c.stores[0].Close())
	readAll := func(failing int64) (result string, count int64, err error) {
		var reads atomic.Int64
		o := options(errorfs.Wrap(crashed(c.disks[0], 100), errorfs.InjectorFunc(func(op errorfs.Op) error {
			if op.Kind == errorfs.OpFileReadAt && reads.Add(1) == failing {
				return syscall.EIO
			}
			return nil
		})))
		o.Log.Fatal = func(error) {}
		s, err := Open("data", logtest.Index, o)
		if err != nil {
			return "", 0, err
		}
		defer s.Close()
		exported := 0
		st, stateErr := s.State()
		entries, entriesErr := s.Entries(1, c.last.Index+1, 1<<20)
		hasRecords, recordsErr := s.HasRecords()
		exportErr := s.Export(func(_, _ []byte) error { exported++; return nil }, func(int) {})
		return fmt.Sprint(st, len(entries), hasRecords, exported), reads.Load(), errors.Join(stateErr, entriesErr, recordsErr, exportErr)
	}
	want, count, err := readAll(0)
	must(err)
	for n := range count {
		if got, _, err := readAll(n + 1); got != want && !errors.Is(err, syscall.EIO) {
			t.Errorf("after failed read %d: got %s (%v), want %s", n+1, got, err, want)
		}
	}
}

package pebblelog

import (
	"bytes"
	"errors"
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
)

const endPath = "data/db/000000.synced"

// with returns a copy in which a file has another content. With nil, the file is missing.
func (im image) with(path string, data []byte) image {
	im = maps.Clone(im)
	im[path] = data
	if data == nil {
		delete(im, path)
	}
	return im
}

func servedBy(t *testing.T, fs vfs.FS, dir string) string {
	t.Helper()
	b := mustOpen(t, dir, damageOptions(fs))
	got, err := served(b)
	succeed(t, err, b.Close())
	return got
}

func TestDamagedEnd(t *testing.T) {
	for _, script := range []string{"sss", "sLs", "srs", "ssssfssssfssssfs"} { // the last one recycles a WAL
		k := newKilledFolder(t, script)
		wal := k.last(walSuffix)
		data := k.image[wal]
		at := bytes.LastIndex(data, k.lastValue[:16])
		for name, damaged := range map[string]image{
			"flipped":   k.flipped(wal, 8*at),
			"zeroed":    k.with(wal, slices.Concat(data[:at-at%512], make([]byte, 4096))),
			"truncated": k.with(wal, data[:at]),
			"empty":     k.with(wal, []byte{}),
			"missing":   k.with(wal, nil).with(k.last("NEWEST-WAL"), nil),
		} {
			b, err := Open("data", logtest.Index, damageOptions(damaged.disk(t)))
			if err == nil {
				succeed(t, b.Close())
			}
			if !errors.Is(err, storage.ErrCorrupt) || !strings.Contains(err.Error(), "kcoord backup restore") {
				t.Errorf("%s, %s: got %v", script, name, err)
			}
		}
	}
}

func TestRestoreAcceptsDamagedEnd(t *testing.T) {
	k := newKilledFolder(t, "sss")
	wal := k.last(walSuffix)
	fs := k.flipped(wal, 8*bytes.LastIndex(k.image[wal], k.lastValue)).disk(t)
	succeed(t, Restore(fs, "data", "restored"))
	if got, want := servedBy(t, fs, "restored"), newKilledFolder(t, "ss").acknowledged; got != want {
		t.Errorf("served:\n%swant:\n%s", got, want)
	}
	succeed(t, writeFormat(fs, "data", formatReplica), finishFormat(fs, "data"))
	if err := Restore(fs, "data", "recovered"); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("the log of a replica: got %v", err)
	}
}

// TestUnsyncedEndIsNoDamage gives the file the contents that a power failure can leave.
func TestUnsyncedEndIsNoDamage(t *testing.T) {
	k := newKilledFolder(t, "Lfss")
	current, ofFlushedWAL := k.image[endPath], newKilledFolder(t, "L").image[endPath]
	for name, content := range map[string][]byte{
		"missing": nil, "empty": {}, "zeros": make([]byte, len(current)), "short": current[:10],
		"stale": newKilledFolder(t, "Lfs").image[endPath], "of a flushed WAL": ofFlushedWAL,
		"torn": slices.Concat(current[:8], ofFlushedWAL[8:]),
	} {
		if got := servedBy(t, k.with(endPath, content).disk(t), "data"); got != k.acknowledged {
			t.Errorf("%s: served:\n%sacknowledged:\n%s", name, got, k.acknowledged)
		}
	}
}

// TestNoSpaceForEnd also stands for a run of release 0.5.0, which leaves the file as it is.
func TestNoSpaceForEnd(t *testing.T) {
	disk := newKilledFolder(t, "Ls").disk(t)
	b := mustOpen(t, "data", damageOptions(errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Path == endPath && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			return syscall.ENOSPC
		}
		return nil
	}))))
	log, d := openShard(t, b, 0)
	d.Append(t, log, []storage.Record{body("e", "later", "value")})
	d.Wait(t, log.End())
	b.db.TestOnlyWaitForCleaning()
	killed := imageOf(t, disk)
	want, err := served(b)
	succeed(t, err, b.Close())
	if got := servedBy(t, killed.disk(t), "data"); got != want {
		t.Errorf("served:\n%sacknowledged:\n%s", got, want)
	}
}

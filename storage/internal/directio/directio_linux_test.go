package directio

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"
)

// disk counts the syncs of a file, and lets its writes fail.
type disk struct {
	vfs.File
	synced   []byte // the file's content at the latest sync
	path     string
	failures []error // for the next writes
}

func (d *disk) WriteAt(p []byte, at int64) (int, error) {
	if len(d.failures) > 0 {
		err := d.failures[0]
		d.failures = d.failures[1:]
		return 0, err
	}
	return d.File.WriteAt(p, at)
}

func (d *disk) Sync() error { return d.SyncData() }

func (d *disk) SyncData() (err error) {
	d.synced, err = os.ReadFile(d.path)
	return err
}

// recycled returns a file with old content. It uses the buffer even on a file system without direct writes.
func recycled(t *testing.T, folder string, old []byte) (vfs.File, *disk) {
	path := filepath.Join(folder, "000001.log")
	if err := os.WriteFile(path, old, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := vfs.Default.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	d := &disk{File: f, path: path}
	if direct, ok := Wrap(d).(*file); ok {
		return direct, d
	}
	return &file{File: d, buf: alignedBuffer()}, d
}

func TestSyncHasAllBytesAndZerosUpToTheNextBlock(t *testing.T) {
	folder, data := t.TempDir(), make([]byte, 5*bufferSize)
	rand.NewChaCha8([32]byte{}).Read(data)
	sizes := rapid.OneOf(rapid.IntRange(0, 3*blockSize), rapid.SampledFrom([]int{blockSize, bufferSize - 1, bufferSize}))
	rapid.Check(t, func(r *rapid.T) {
		old := bytes.Repeat([]byte{0xff}, sizes.Draw(r, "old"))
		f, d := recycled(t, folder, old)
		defer f.Close()
		end := 0
		for _, size := range rapid.SliceOfN(sizes, 1, 5).Draw(r, "writes") {
			if n, err := f.Write(data[end : end+size]); n != size || err != nil {
				r.Fatalf("wrote %d of %d bytes: %v", n, size, err)
			}
			end += size
			syncTo := func() error { _, err := f.SyncTo(int64(end)); return err }
			sync := []func() error{nil, f.Sync, f.SyncData, syncTo}[rapid.IntRange(0, 3).Draw(r, "sync")]
			if sync == nil {
				continue
			}
			want := append(data[:end:end], make([]byte, -end&(blockSize-1))...)
			want = append(want, old[min(len(want), len(old)):]...)
			if err := sync(); err != nil || !bytes.Equal(d.synced, want) {
				r.Fatalf("after %d bytes, the synced file has %d bytes or other content: %v", end, len(d.synced), err)
			}
		}
	})
}

func TestFailedWrites(t *testing.T) {
	for name, test := range map[string]struct {
		failures []error
		want     error
	}{
		"direct writes are refused": {[]error{syscall.EINVAL}, nil},
		"a limit cuts the write":    {[]error{syscall.EINVAL, syscall.EFBIG}, syscall.EFBIG},
		"the disk is full":          {[]error{syscall.ENOSPC}, syscall.ENOSPC},
	} {
		f, d := recycled(t, t.TempDir(), nil)
		d.failures = test.failures
		f.Write([]byte("record"))
		if err := f.SyncData(); !errors.Is(err, test.want) || bytes.HasPrefix(d.synced, []byte("record")) != (err == nil) {
			t.Errorf("%s: the sync returns %v, and %d bytes are synced", name, err, len(d.synced))
		}
		f.Close()
	}
}

func TestCloseWritesTheRest(t *testing.T) {
	f, d := recycled(t, t.TempDir(), nil)
	f.Write([]byte("record"))
	err := f.Close()
	if content, _ := os.ReadFile(d.path); err != nil || !bytes.HasPrefix(content, []byte("record")) {
		t.Errorf("the file has %d bytes: %v", len(content), err)
	}
}

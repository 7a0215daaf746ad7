package spacefs

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/kcoord/kcoord/internal/diskspace"
	"github.com/kcoord/kcoord/internal/diskspace/diskspacetest"
)

// smallFS writes as many bytes as fit.
type smallFS struct {
	vfs.FS
	disk *diskspacetest.Disk
}

func (fs smallFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, c)
	return smallFile{f, fs.disk}, err
}

type smallFile struct {
	vfs.File
	disk *diskspacetest.Disk
}

func (f smallFile) Write(p []byte) (int, error) {
	fits, full := f.disk.Use(int64(len(p)))
	n, err := f.File.Write(bytes.Clone(p[:fits]))
	return n, errors.Join(err, full)
}

func create(t *testing.T, c vfs.DiskWriteCategory) (vfs.File, *diskspacetest.Disk) {
	disk := diskspacetest.New(t.Context(), 16<<20)
	f, err := Wrap(smallFS{vfs.NewMem(), disk}, "", disk.Disk).Create("file", c)
	if err != nil {
		t.Fatal(err)
	}
	return f, disk
}

func TestPartialWriteGoesOnInTheReserve(t *testing.T) {
	f, disk := create(t, "pebble-wal")
	disk.Leave(16*disk.Unit() + 3)
	const want = "each byte once"
	n, err := f.Write([]byte(want))
	got, _ := io.ReadAll(io.NewSectionReader(f, 0, 100))
	if n != len(want) || err != nil || string(got) != want {
		t.Fatalf("wrote %d bytes, %q: %v", n, got, err)
	}
}

func TestCompactionLeavesTheLastUnit(t *testing.T) {
	f, disk := create(t, Compaction)
	disk.Fill(diskspace.Full)
	_, err := f.Write(make([]byte, 16*disk.Unit()))
	if _, _, held := disk.Measure(); !errors.Is(err, ErrPostponed) || held != disk.Unit() {
		t.Fatal(err, held)
	}
}

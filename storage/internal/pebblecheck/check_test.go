package pebblecheck

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/test/helpers/testseed"
)

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func get[T any](v T, err error) T {
	must(err)
	return v
}

// correctingFS writes WALs as pebblelog does, but stores no synced end. Without it, pebble writes the WALs of older releases.
type correctingFS struct{ vfs.FS }

func (fs correctingFS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.Create(name, c)
	if strings.HasSuffix(name, walFiles.suffix) {
		f = &correctedWAL{File: f}
	}
	return f, err
}

func (fs correctingFS) ReuseForWrite(old, name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := fs.FS.ReuseForWrite(old, name, c)
	return &correctedWAL{File: f}, err
}

func open(fs vfs.FS) *pebble.DB {
	return get(pebble.Open("db", &pebble.Options{FS: fs, FormatMajorVersion: format, Logger: silentLogger{}, DisableAutomaticCompactions: true}))
}

func set(db *pebble.DB, size int, o *pebble.WriteOptions) {
	must(db.Set([]byte("key"), bytes.Repeat([]byte("v"), size), o))
}

func newest(fs vfs.FS, kind fileKind) (number uint64, data []byte) {
	number = slices.Max(kind.numbers(get(fs.List("db"))))
	return number, get((&Database{fs: fs, dir: "db"}).read(kind.name(number)))
}

func store(fs vfs.FS, name string, data []byte) {
	f := get(fs.Create("db/"+name, vfs.WriteCategoryUnspecified))
	get(f.Write(bytes.Clone(data)))
	must(syncAndClose(f, nil))
}

// recordEnds returns 0 and the end of each record.
func recordEnds(data []byte, walNumber uint64) []int {
	f, ends := recordFile{data: data, walNumber: uint32(walNumber)}, []int{0}
	for range f.records() {
		ends = append(ends, f.end)
	}
	return ends
}

func expectDamage(t *testing.T, fs vfs.FS, change string) {
	t.Helper()
	if _, err := Check(fs, "db"); !errors.Is(err, storage.ErrCorrupt) {
		t.Fatalf("%s: got %v", change, err)
	}
}

// expectFlipsFound flips each bit of a range of bytes.
func expectFlipsFound(t *testing.T, fs vfs.FS, name string, data []byte, from, to int) {
	t.Helper()
	for bit := 8 * from; bit < 8*to; bit++ {
		data[bit/8] ^= 1 << (bit % 8)
		store(fs, name, data)
		expectDamage(t, fs, fmt.Sprintf("bit %d of byte %d in %s", bit%8, bit/8, name))
		data[bit/8] ^= 1 << (bit % 8)
	}
}

// forEachWAL calls test with each kind of newest WAL.
func forEachWAL(t *testing.T, test func(t *testing.T, disk *vfs.MemFS, db *pebble.DB, isExact bool)) {
	for flushes, kind := range []string{"first", "new", "recycled"} {
		for _, isCorrected := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,corrected=%t", kind, isCorrected), func(t *testing.T) {
				disk := vfs.NewCrashableMem()
				var fs vfs.FS = disk
				if isCorrected {
					fs = correctingFS{disk}
				}
				db := open(fs)
				defer db.Close()
				for range flushes {
					set(db, 80_000, pebble.Sync)
					must(db.Flush())
				}
				test(t, disk, db, isCorrected || flushes == 0)
			})
		}
	}
}

func TestFlippedBitInWAL(t *testing.T) {
	forEachWAL(t, func(t *testing.T, disk *vfs.MemFS, db *pebble.DB, isExact bool) {
		set(db, 33_000, pebble.Sync) // pebble's own sync offsets fall behind
		for range 8 {
			set(db, 1, pebble.Sync)
		}
		disk = disk.CrashClone(vfs.CrashCloneCfg{})
		number, data := newest(disk, walFiles)
		ends, damaged := recordEnds(data, number), 1
		if isExact {
			damaged = len(ends) - 3 // the last record but one
		}
		expectFlipsFound(t, disk, walFiles.name(number), data, ends[damaged]+lengthAt-1, ends[damaged]+syncOffsetAt+1)
		expectFlipsFound(t, disk, walFiles.name(number), data, blockSize+lengthAt, blockSize+walNumberAt)
	})
}

// TestTornWAL loses random sectors of several writes that share the last sync.
func TestTornWAL(t *testing.T) {
	rng := rand.New(rand.NewPCG(testseed.Of(t), 0))
	forEachWAL(t, func(t *testing.T, disk *vfs.MemFS, db *pebble.DB, _ bool) {
		for range 5 {
			set(db, rng.IntN(3000), pebble.Sync)
		}
		number, before := newest(disk, walFiles)
		for range 60 {
			set(db, rng.IntN(1400), pebble.NoSync)
		}
		set(db, 1, pebble.Sync)
		_, after := newest(disk, walFiles)
		after = append(after, make([]byte, -len(after)&4095)...) // as package directio does
		before = append(before, make([]byte, len(after))...)
		for i := range 10 {
			torn := bytes.Clone(after)
			for at := 0; at < len(torn); at += sectorSize {
				if rng.IntN(2+9*i) == 0 {
					copy(torn[at:at+sectorSize], before[at:])
				}
			}
			crashed := disk.CrashClone(vfs.CrashCloneCfg{})
			store(crashed, walFiles.name(number), torn)
			if _, err := Check(crashed, "db"); err != nil {
				t.Fatal(err)
			}
			must(open(crashed).Close())
		}
	})
}

// TestDamagedManifest has no compactions, so pebble itself would miss no table.
func TestDamagedManifest(t *testing.T) {
	disk := vfs.NewMem()
	must(open(disk).Close())
	db := open(disk)
	for range 3 {
		set(db, 1, pebble.Sync)
		must(db.Flush())
	}
	must(db.Close())
	number, data := newest(disk, manifestFiles)
	name := manifestFiles.name(number)
	store(disk, name, data[:len(data)-1]) // harmless while the flushed WAL exists
	get(Check(disk, "db"))

	store(disk, name, data)
	must(get(Check(disk, "db")).DeleteObsoleteWALs())
	if wals := walFiles.numbers(get(Check(disk, "db")).names); len(wals) != 1 {
		t.Fatalf("the WALs %v are left", wals)
	}
	expectFlipsFound(t, disk, name, data, 0, len(data))
	for size := range data {
		store(disk, name, data[:size])
		expectDamage(t, disk, fmt.Sprintf("truncated to %d bytes", size))
	}
}

// TestManifestLosesFlushOfStart leaves no other evidence: the start has deleted the old WAL, and the new one is empty.
func TestManifestLosesFlushOfStart(t *testing.T) {
	disk := vfs.NewMem()
	db := open(disk)
	set(db, 1, pebble.Sync)
	must(db.Close())
	must(open(disk).Close())
	number, data := newest(disk, manifestFiles)
	expectFlipsFound(t, disk, manifestFiles.name(number), data, len(data)-1, len(data))
}

// TestRotatedManifestLosesFlush damages a MANIFEST that pebble has begun because the previous one was too large.
func TestRotatedManifestLosesFlush(t *testing.T) {
	for flushes := 1; flushes <= 8; flushes++ {
		disk := vfs.NewMem()
		db := get(pebble.Open("db", &pebble.Options{
			FS: disk, FormatMajorVersion: format, Logger: silentLogger{}, DisableAutomaticCompactions: true, MaxManifestFileSize: 1,
		}))
		for range flushes {
			set(db, 1, pebble.Sync)
			must(db.Flush())
		}
		must(db.Close())
		wal, _ := newest(disk, walFiles)
		must(NoteWAL(disk, "db", wal))
		must(get(Check(disk, "db")).DeleteObsoleteWALs())
		number, data := newest(disk, manifestFiles)
		expectFlipsFound(t, disk, manifestFiles.name(number), data, len(data)-1, len(data))
	}
}

// TestCrashAtEveryWrite crashes during starts, flushes, compactions and the recycling of WALs.
func TestCrashAtEveryWrite(t *testing.T) {
	disk, rng := vfs.NewCrashableMem(), rand.New(rand.NewPCG(testseed.Of(t), 0))
	must(open(disk).Close())
	var mu sync.Mutex
	fs := correctingFS{errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		// Pebble removes files in the background, and MemFS can deadlock if it is cloned while it recycles a file.
		if op.Kind.ReadOrWrite() == errorfs.OpIsRead || op.Kind == errorfs.OpRemove {
			return nil
		}
		mu.Lock()
		defer mu.Unlock()
		for _, percent := range []int{0, 100} {
			if _, err := Check(disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: rng}), "db"); err != nil {
				t.Errorf("before %+v: %v", op, err)
			}
		}
		return nil
	}))}
	for _, flushes := range []int{0, 3, 0} {
		must(get(Check(fs, "db")).DeleteObsoleteWALs())
		db := open(fs)
		for range flushes {
			set(db, 40_000, pebble.Sync)
			must(db.Flush())
		}
		must(db.Compact(t.Context(), []byte("a"), []byte("z"), false))
		set(db, 1, pebble.Sync)
		must(db.Close())
	}
}

type discardingFile struct{ vfs.File }

func (discardingFile) Write(p []byte) (int, error) { return len(p), nil }

// BenchmarkCorrectSyncOffsets measures the CPU time that the correction adds to one batch.
func BenchmarkCorrectSyncOffsets(b *testing.B) {
	for _, size := range []int{200, 1000, 30_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			disk := vfs.NewMem()
			db := open(disk)
			must(db.Flush())
			set(db, size, pebble.Sync)
			_, data := newest(disk, walFiles)
			must(db.Close())
			wal := &correctedWAL{File: discardingFile{}}
			for b.Loop() {
				get(wal.Write(data))
			}
		})
	}
}

package pebblelog

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/logtest"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

// image contains the files of the data folder "data" by their paths.
type image map[string][]byte

func succeed(t logtest.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func imageOf(t logtest.TB, fs vfs.FS) image {
	names, err := fs.List("data/db")
	succeed(t, err)
	im := image{}
	for _, name := range append(names, "../"+formatFile) {
		path := fs.PathJoin("data/db", name)
		f, err := fs.Open(path)
		succeed(t, err)
		im[path], err = io.ReadAll(f)
		succeed(t, err, f.Close())
	}
	return im
}

func (im image) disk(t logtest.TB) *vfs.MemFS {
	fs := vfs.NewCrashableMem()
	succeed(t, fs.MkdirAll("data/db", 0o755))
	for path, data := range im {
		f, err := fs.Create(path, vfs.WriteCategoryUnspecified)
		succeed(t, err)
		_, err = f.Write(bytes.Clone(data))
		succeed(t, err, f.Close())
	}
	return fs
}

// paths returns the sorted paths that contain a text.
func (im image) paths(text string) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(im)), func(path string) bool { return !strings.Contains(path, text) })
}

func (im image) last(text string) string { return slices.Max(im.paths(text)) }

func (im image) flipped(path string, bit int) image {
	im = maps.Clone(im)
	im[path] = bytes.Clone(im[path])
	im[path][bit/8] ^= 1 << (bit % 8)
	return im
}

func damageOptions(fs vfs.FS) Options {
	o := noFoldOptions(fs)
	o.MemTableBytes, o.Fatal = 4<<20, func(error) {}
	return o
}

// served describes the entities and records of shard 0.
func served(b *Backend) (string, error) {
	log, err := b.Open(0, func(storage.Offset, error) {})
	if err != nil {
		return "", err
	}
	var text strings.Builder
	visit := func(at storage.Offset, r storage.Record) error {
		fmt.Fprintf(&text, "%d %q %x %v\n", at, r.Key, crc32.ChecksumIEEE(r.Value), r.Txn)
		return nil
	}
	err = errors.Join(
		log.Load([]byte("e"), visit), log.Read(3, visit), b.Latest(0, visit),
		log.Entities(func(entity []byte, _ []storage.Located, pending bool) error {
			fmt.Fprintln(&text, string(entity), pending)
			return nil
		}),
	)
	return text.String(), err
}

// killedFolder is the folder of a killed process, with the records that the process has acknowledged.
type killedFolder struct {
	image
	acknowledged string
	lastValue    []byte
}

// newKilledFolder runs a script: s is a small commit, L a large one, p a pending record, f a flush and r a restart.
func newKilledFolder(t *testing.T, script string) killedFolder {
	disk, random := vfs.NewMem(), rand.NewChaCha8([32]byte{})
	b := mustOpen(t, "data", damageOptions(disk))
	var lastValue []byte
	commit := func(key, size int, txn storage.Txn) {
		r := body("e", fmt.Sprint(key), "")
		r.Value, r.Txn = make([]byte, size), txn
		random.Read(r.Value)
		lastValue = r.Value
		log, d := openShard(t, b, 0)
		d.Append(t, log, []storage.Record{r})
		d.Wait(t, log.End())
	}
	for i, action := range script {
		switch action {
		case 's':
			commit(i, 300, storage.Txn{})
		case 'L':
			commit(i, 100_000, storage.Txn{})
		case 'p':
			commit(i, 300, storage.Txn{Producer: 7, Kind: storage.Pending})
		case 'f':
			succeed(t, b.shard(0).fold(), b.db.Flush())
		case 'r':
			succeed(t, b.Close())
			b = mustOpen(t, "data", damageOptions(disk))
		}
	}
	b.db.TestOnlyWaitForCleaning()
	im := imageOf(t, disk)
	acknowledged, err := served(b)
	succeed(t, err, b.Close())
	return killedFolder{im, acknowledged, lastValue}
}

// expectExactOrRefused opens a damaged copy of the folder.
func (k killedFolder) expectExactOrRefused(t logtest.TB, damaged image) {
	t.Helper()
	fs := damaged.disk(t)
	b, err := Open("data", logtest.Index, damageOptions(fs))
	if err != nil {
		if !errors.Is(err, storage.ErrCorrupt) && !errors.Is(err, storage.ErrFormat) {
			t.Fatalf("the refusal names no damage: %v", err)
		}
		if !maps.EqualFunc(imageOf(t, fs), damaged, bytes.Equal) {
			t.Fatalf("the refusal has changed the folder: %v", err)
		}
		return
	}
	defer b.Close()
	got, err := served(b)
	if err == nil && got != k.acknowledged {
		t.Fatalf("served:\n%sacknowledged:\n%s", got, k.acknowledged)
	}
	if err != nil && !isCorruption(b.err()) {
		t.Fatalf("a read has failed with %v, but the backend with %v", err, b.err())
	}
}

// expectExactOrFailed lets read number n fail, and reports whether there were so many reads. Clients retry, so it asks twice.
func (k killedFolder) expectExactOrFailed(t logtest.TB, n int64) bool {
	t.Helper()
	var reads atomic.Int64
	fs := errorfs.Wrap(k.disk(t), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if (op.Kind == errorfs.OpFileRead || op.Kind == errorfs.OpFileReadAt || op.Kind == errorfs.OpOpen) && reads.Add(1) == n {
			return syscall.EIO
		}
		return nil
	}))
	b, err := Open("data", logtest.Index, damageOptions(fs))
	if errors.Is(err, syscall.EIO) {
		b, err = Open("data", logtest.Index, damageOptions(fs))
	}
	succeed(t, err)
	defer b.Close()
	for range 2 {
		if got, err := served(b); !errors.Is(err, syscall.EIO) && got != k.acknowledged {
			t.Fatalf("after failed read %d (%v), served:\n%sacknowledged:\n%s", n, err, got, k.acknowledged)
		}
	}
	return reads.Load() >= n
}

// TestAnyDamage: after one flipped bit or failed read, the backend serves exactly the acknowledged records, or refuses.
func TestAnyDamage(t *testing.T) {
	slow.LimitChecks(t)
	var folders []killedFolder // after a first start, with several WALs, with a recycled WAL, and after a restart
	for _, script := range []string{"sspssss", "sprLLLsLs", "srsspssfssfspfss", "sspfssr"} {
		folders = append(folders, newKilledFolder(t, script))
	}
	rapid.Check(t, func(t *rapid.T) {
		// Rapid prefers small numbers, so they only seed the choice.
		rng := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed1"), rapid.Uint64().Draw(t, "seed2")))
		k := folders[rng.IntN(len(folders))]
		if rng.IntN(5) == 0 {
			k.expectExactOrFailed(t, 1+rng.Int64N(150))
			return
		}
		paths := slices.DeleteFunc(k.paths(""), func(path string) bool { return len(k.image[path]) == 0 })
		path := paths[rng.IntN(len(paths))]
		bit := rng.IntN(8 * len(k.image[path]))
		t.Logf("bit %d of byte %d in %s, which has %d bytes", bit%8, bit/8, path, len(k.image[path]))
		k.expectExactOrRefused(t, k.flipped(path, bit))
	})
}

func TestEachFailedRead(t *testing.T) {
	k := newKilledFolder(t, "sspsrp")
	for n := int64(1); k.expectExactOrFailed(t, n); {
		n++
	}
}

func TestMissingOrTruncatedFile(t *testing.T) {
	for _, script := range []string{"ssps", "sprLLLLLLLLs", "srsfsfsfs"} {
		k := newKilledFolder(t, script)
		for _, path := range k.paths("db/") {
			t.Run(script+"/"+path, func(t *testing.T) {
				damaged := maps.Clone(k.image)
				delete(damaged, path)
				k.expectExactOrRefused(t, damaged)
				damaged[path[:len(path)-1]+string(path[len(path)-1]^1)] = k.image[path] // a flipped bit in the name
				k.expectExactOrRefused(t, damaged)
				if data := k.image[path]; len(data) > 0 {
					for _, size := range []int{0, len(data) / 2, len(data) - 1} {
						damaged = maps.Clone(k.image)
						damaged[path] = data[:size]
						k.expectExactOrRefused(t, damaged)
					}
				}
			})
		}
	}
}

// TestLostSectorAfterFirstStart needs sync offsets, which pebble's first WAL lacks.
func TestLostSectorAfterFirstStart(t *testing.T) {
	k := newKilledFolder(t, "ssssss")
	clear(k.image[k.last(walSuffix)][512:1024])
	k.expectExactOrRefused(t, k.with(endPath, nil))
}

// TestDamageBeforeLastWrite needs exact sync offsets: pebble's own fall behind after a large commit.
func TestDamageBeforeLastWrite(t *testing.T) {
	k := newKilledFolder(t, "Lss")
	wal := k.last(walSuffix)
	k.expectExactOrRefused(t, k.flipped(wal, 8*(len(k.image[wal])-600)).with(endPath, nil))
}

// TestKillDuringStart copies the folder before each change of a start. None of these folders is damaged.
func TestKillDuringStart(t *testing.T) {
	k := newKilledFolder(t, "sfsrsfs")
	disk := k.disk(t)
	var mu sync.Mutex
	var kills []vfs.FS
	var hasStarted bool // MemFS can deadlock if it is cloned while it recycles a WAL
	keepAll := vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))}
	fs := errorfs.Wrap(disk, errorfs.InjectorFunc(func(op errorfs.Op) error {
		mu.Lock()
		defer mu.Unlock()
		if !hasStarted && op.Kind.ReadOrWrite() == errorfs.OpIsWrite {
			kills = append(kills, disk.CrashClone(keepAll))
			hasStarted = op.Kind == errorfs.OpRename // of the OPTIONS file
		}
		return nil
	}))
	succeed(t, mustOpen(t, "data", damageOptions(fs)).Close())
	for i, killed := range kills {
		b := mustOpen(t, "data", damageOptions(killed))
		got, err := served(b)
		succeed(t, err, b.Close())
		if got != k.acknowledged {
			t.Fatalf("after kill %d, served:\n%sacknowledged:\n%s", i, got, k.acknowledged)
		}
	}
}

func TestNoSpaceForNote(t *testing.T) {
	var failures atomic.Int64
	fs := errorfs.Wrap(newKilledFolder(t, "sfs").disk(t), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpCreate && strings.Contains(op.Path, "NEWEST-WAL") {
			failures.Add(1)
			return syscall.ENOSPC
		}
		return nil
	}))
	for range 2 {
		b := mustOpen(t, "data", damageOptions(fs))
		succeed(t, b.db.Flush(), b.Close())
	}
	if failures.Load() == 0 {
		t.Error("the backend has not tried to write a note")
	}
}

func TestEachOpenChecks(t *testing.T) {
	k := newKilledFolder(t, "ssss")
	fs := k.flipped(k.last(walSuffix), 800).disk(t)
	viewErr := ViewFolder(fs, "data", func(pebble.Reader) error { return nil })
	restoreErr := Restore(fs, "data", "restored")
	succeed(t, fs.Rename("data/db", "data/"+nextDBFolder))
	_, installErr := Open("data", logtest.Index, damageOptions(fs))
	for name, err := range map[string]error{"view": viewErr, "restore": restoreErr, "install": installErr} {
		if !errors.Is(err, storage.ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestAdviceForDamage(t *testing.T) {
	k := newKilledFolder(t, "ssfsfsfss")
	for _, kind := range []string{"/MANIFEST", walSuffix, ".sst"} {
		path, bit := k.last(kind), 80
		if kind == "/MANIFEST" { // pebble itself notices only a bad first record
			bit = 8 * (len(k.image[path]) / 2)
		}
		for _, isVoter := range []bool{false, true} {
			o := damageOptions(k.flipped(path, bit).disk(t))
			o.Replicated = isVoter
			b, err := Open("data", logtest.Index, o)
			if err == nil {
				b.Export(func(_, _ []byte) error { return nil }, func(int) {})
				err = b.Close()
			}
			text := fmt.Sprint(err)
			if strings.Contains(text, "replace this node's disk") != isVoter || strings.Contains(text, "backup restore") == isVoter {
				t.Errorf("%s, voter: %t: %s", path, isVoter, text)
			}
		}
	}
}

package logdir

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/internal/codec/recordbin/recordtest"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// batchOf returns a batch with one record.
func batchOf(offset int64, epoch int32, value string) []byte {
	h := recordbatch.Header{BaseOffset: offset, LeaderEpoch: epoch, ProducerID: -1}
	return recordbatch.Encode(nil, h, []recordbatch.Record{{Offset: offset, Value: []byte(value)}})
}

func nameOf(base int64, suffix string) string { return fmt.Sprintf("%020d.log%s", base, suffix) }

func write(t testing.TB, path string, parts ...[]byte) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, slices.Concat(parts...), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// result is all that a reader reports about a log.
type result struct {
	positions     []int64
	values        []string
	damaged, torn []Damage
	read          int64
}

func readAll(t rapid.TB, path string) (r result) {
	t.Helper()
	logs, err := Find([]string{path})
	if err != nil || len(logs) != 1 {
		t.Fatalf("found %v: %v", logs, err)
	}
	reader := Reader{
		OnDamage: func(d Damage) error { r.damaged = append(r.damaged, d); return nil },
		OnTorn:   func(d Damage) { r.torn = append(r.torn, d) },
		OnRead:   func(n int64) { r.read += n },
	}
	if err := reader.Read(context.Background(), logs[0], func(b *Batch) error {
		r.positions = append(r.positions, b.Position)
		for record := range b.All {
			r.values = append(r.values, string(record.Value))
		}
		return nil
	}); err != nil {
		t.Fatalf("%v", err)
	}
	return r
}

// kafkaSegments returns segments with all three message formats, and with compression.
func kafkaSegments(t testing.TB) (all [][]byte) {
	for _, set := range []string{"2.8.2-zk", "3.9.1-mv3.4"} {
		data, err := fs.ReadFile(recordtest.Fixtures(t), "segments/"+set+"/__consumer_offsets-0/"+nameOf(0, ""))
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, data)
	}
	return all
}

func TestCutSegmentIsTornAndNotDamaged(t *testing.T) {
	segments, path := kafkaSegments(t), filepath.Join(t.TempDir(), nameOf(0, ""))
	rapid.Check(t, func(rt *rapid.T) {
		data := segments[rapid.IntRange(0, len(segments)-1).Draw(rt, "segment")]
		write(t, path, data)
		bounds := append(readAll(rt, path).positions, int64(len(data)))
		n := rapid.IntRange(0, len(bounds)-2).Draw(rt, "whole batches")
		cut := rapid.Int64Range(bounds[n], bounds[n+1]-1).Draw(rt, "cut")
		zeros := rapid.SampledFrom([]int{0, 4096, 3 * readAhead}).Draw(rt, "preallocated")
		write(t, path, data[:cut], make([]byte, zeros))

		isZero := func(b []byte) bool { return len(bytes.Trim(b, "\x00")) == 0 }
		isTorn := !isZero(data[bounds[n]:cut])
		if zeros > 0 && isZero(data[cut:bounds[n+1]]) { // the zeros complete the batch
			n, isTorn = n+1, false
		}
		got := readAll(rt, path)
		if !slices.Equal(got.positions, bounds[:n]) || got.damaged != nil || isTorn != (len(got.torn) == 1) || isTorn && got.torn[0].Position != bounds[n] {
			rt.Fatalf("%d batches, want %d; damaged %v; torn %v", len(got.positions), n, got.damaged, got.torn)
		}
		if got.read != cut+int64(zeros) {
			rt.Fatalf("the progress is %d of %d bytes", got.read, cut+int64(zeros))
		}
	})
}

func TestDamageCostsOnlyItsBatches(t *testing.T) {
	segments, path := kafkaSegments(t), filepath.Join(t.TempDir(), nameOf(0, ""))
	rapid.Check(t, func(rt *rapid.T) {
		data := bytes.Clone(segments[rapid.IntRange(0, len(segments)-1).Draw(rt, "segment")])
		write(t, path, data)
		positions := readAll(rt, path).positions
		first := rapid.IntRange(0, len(positions)-2).Draw(rt, "first")
		last := rapid.IntRange(first, min(first+3, len(positions)-2)).Draw(rt, "last")
		if first == last { // the checksum covers neither the offset nor the leader epoch
			at := rapid.Int64Range(8, positions[first+1]-positions[first]-1).Filter(func(at int64) bool { return at < 12 || at > 15 }).Draw(rt, "byte")
			data[positions[first]+at] ^= 1 << rapid.IntRange(0, 7).Draw(rt, "bit")
		} else {
			copy(data[positions[first]:], bytes.Repeat([]byte{rapid.Byte().Draw(rt, "filler")}, int(positions[last+1]-positions[first])))
		}
		write(t, path, data)
		got, want := readAll(rt, path), Damage{path, positions[first], positions[last+1] - positions[first], ""}
		if len(got.damaged) == 1 {
			want.Problem = got.damaged[0].Problem
		}
		if !slices.Equal(got.damaged, []Damage{want}) || got.torn != nil || !slices.Equal(got.positions, slices.Delete(positions, first, last+1)) {
			rt.Fatalf("damaged %#v, want %#v; torn %v; batches at %v", got.damaged, want, got.torn, got.positions)
		}
	})
}

func TestEndsOfSegments(t *testing.T) {
	a, b, c := batchOf(0, 0, "a"), batchOf(1, 0, "b"), batchOf(2, 0, "c")
	flipped := bytes.Clone(b)
	flipped[len(b)-2] ^= 1
	large := string(bytes.Repeat([]byte("x"), 2*readAhead))
	for name, tc := range map[string]struct {
		first, second [][]byte
		values        []string
		damaged       int
	}{
		"a changed last batch is not torn":         {[][]byte{a, flipped}, nil, []string{"a"}, 1},
		"only the last segment may be torn":        {[][]byte{a, b[:30]}, [][]byte{c}, []string{"a", "c"}, 1},
		"each segment may be preallocated":         {[][]byte{a, b, make([]byte, 100)}, [][]byte{c}, []string{"a", "b", "c"}, 0},
		"an offset that goes back loses no batch":  {[][]byte{a, b, batchOf(0, 0, "c")}, nil, []string{"a", "b", "c"}, 1},
		"an offset far ahead affects no other one": {[][]byte{a, batchOf(1<<40, 0, "b"), c}, nil, []string{"a", "b", "c"}, 1},
		"a batch may exceed the buffer":            {[][]byte{a, batchOf(1, 0, large), c}, nil, []string{"a", large, "c"}, 0},
		"a batch in a torn one is not read":        {[][]byte{a, batchOf(1, 0, string(a)+"more")[:len(a)+70]}, nil, []string{"a"}, 0},
	} {
		folder := t.TempDir()
		write(t, filepath.Join(folder, nameOf(0, "")), tc.first...)
		if tc.second != nil {
			write(t, filepath.Join(folder, nameOf(2, "")), tc.second...)
		}
		if got := readAll(t, folder); !slices.Equal(got.values, tc.values) || len(got.damaged) != tc.damaged {
			t.Errorf("%s: read %.10q, damaged %v", name, got.values, got.damaged)
		}
	}
}

// TestWrongLengthIsNotLoaded has a batch with a wrong length, whose value is full of false starts of large batches.
func TestWrongLengthIsNotLoaded(t *testing.T) {
	const size = 3 * trustedSize / 2
	var starts []byte
	for i := range 300 {
		start := batchOf(2, 0, "")
		binary.BigEndian.PutUint32(start[8:], uint32(size-i))
		start[16] = byte(i % 3) // the magic
		starts = append(starts, start...)
	}
	damaged := batchOf(1, 0, string(starts))
	binary.BigEndian.PutUint32(damaged[8:], size)
	path := filepath.Join(t.TempDir(), nameOf(0, ""))
	write(t, path, batchOf(0, 0, "a"), damaged, batchOf(2, 0, strings.Repeat("c", 2*smallSize)), make([]byte, size))
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	got := readAll(t, path)
	runtime.ReadMemStats(&after)
	if len(got.values) != 2 || len(got.damaged) != 1 || got.damaged[0].Size != int64(len(damaged)) {
		t.Errorf("read %.10q, damaged %v", got.values, got.damaged)
	}
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > size/8 {
		t.Errorf("allocated %d bytes", allocated)
	}
}

func TestReadEndsWithItsContext(t *testing.T) {
	path := filepath.Join(t.TempDir(), nameOf(0, ""))
	write(t, path, batchOf(0, 0, "a"))
	logs, _ := Find([]string{path})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := new(Reader).Read(ctx, logs[0], nil); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
}

// FuzzRead checks that each byte belongs to a batch, to a reported place, or to the zeros at the end.
func FuzzRead(f *testing.F) {
	for _, data := range kafkaSegments(f) {
		f.Add(data[:1000])
	}
	path := filepath.Join(f.TempDir(), "segment")
	f.Fuzz(func(t *testing.T, data []byte) {
		write(t, path, data)
		next := int64(0)
		account := func(position, size int64) {
			if position != next {
				t.Fatalf("reading continues at byte %d, not at %d", position, next)
			}
			next += size
		}
		reader := Reader{
			OnDamage: func(d Damage) error { account(d.Position, d.Size); return nil },
			OnTorn:   func(d Damage) { account(d.Position, d.Size) },
		}
		err := reader.Read(t.Context(), Log{Segments: []Segment{{path, -1, int64(len(data))}}}, func(b *Batch) error {
			account(b.Position, int64(b.Frame().Size))
			return nil
		})
		if err != nil || len(bytes.Trim(data[next:], "\x00")) > 0 {
			t.Fatalf("reading ends at byte %d of %d: %v", next, len(data), err)
		}
	})
}

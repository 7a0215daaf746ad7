package recordbatch

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"testing"
)

// The tests in this file use their own converters, because a sync.Pool drops its contents at random.

func TestNoAllocationsPerRecord(t *testing.T) {
	eachFormat(func(name string, magic int8, codec int16) {
		const records = 2000
		set, dst := encodeSet(magic, codec, sampleRecords(records, 10)), make([]byte, 0, 1<<20)
		var c converter
		allocs := testing.AllocsPerRun(5, func() {
			_, err := c.up(dst, set, ample)
			noError(t, err)
			_, _, err = c.down(dst, set, Down{Magic: 1, MaxBytes: ample, MaxPlain: ample})
			noError(t, err)
		})
		if allocs > records/100 { // the libraries may allocate per block
			t.Errorf("%s: %v allocations for %d records", name, allocs, records)
		}
	})
}

func TestDecompressionLimitIsExact(t *testing.T) {
	text, noise := sampleRecords(1, 1200<<10)[0].Value, make([]byte, 100<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	for codec := int16(codecGzip); codec <= codecZstd; codec++ {
		for _, plain := range [][]byte{text[:100], text, noise, bytes.Repeat(text[:1000], 1200)} {
			data := compressed(2, codec, plain)
			if got, err := new(codecs).decompress(data, codec, 2, len(plain)); err != nil || !bytes.Equal(got, plain) {
				t.Errorf("%s: %d of %d bytes: %v", codecNames[codec], len(got), len(plain), err)
			}
			for _, limit := range []int{0, len(plain) / 2, len(plain) - 1} {
				_, err := new(codecs).decompress(data, codec, 2, limit)
				expectError(t, err, ErrTooLarge)
			}
		}
	}
}

func TestHostileSetsNeedBoundedMemory(t *testing.T) {
	const maxPlain = 1 << 20
	check := func(name string, set []byte, want error) {
		t.Run(name, func(t *testing.T) {
			var before, after runtime.MemStats
			var c converter
			runtime.ReadMemStats(&before)
			_, upErr := c.up(nil, set, maxPlain)
			_, _, downErr := c.down(nil, set, Down{Magic: 1, MaxBytes: 64 << 10, MaxPlain: maxPlain})
			runtime.ReadMemStats(&after)
			expectError(t, upErr, want)
			expectError(t, downErr, want)
			if n := after.TotalAlloc - before.TotalAlloc; n > 10*maxPlain {
				t.Errorf("allocated %d bytes", n)
			}
		})
	}
	bomb, tiny := []Record{{Value: make([]byte, 12*maxPlain)}}, sampleRecords(30000, 0)
	eachFormat(func(name string, magic int8, codec int16) {
		if magic > 0 && codec != codecNone {
			check(name+"/bomb", encodeSet(magic, codec, bomb), ErrTooLarge)
			check(name+"/tiny records", encodeSet(magic, codec, tiny), nil)
		}
	})
	set := encodeSet(2, codecZstd, tiny)
	set[HeaderSize+5] = (27 - 10) << 3
	check("zstd window of 128 MiB", withChecksums(set, 2), nil)
}

// benchmarkFormats reports the speed in bytes of the uncompressed v2 batch, which has 500 values of 200 bytes.
func benchmarkFormats(b *testing.B, from, to int8, run func(set []byte) error) {
	b.Helper()
	recs := sampleRecords(500, 200)
	eachFormat(func(name string, magic int8, codec int16) {
		if magic < from || magic > to {
			return
		}
		b.Run(name, func(b *testing.B) {
			set := encodeSet(magic, codec, recs)
			b.SetBytes(int64(len(encodeSet(2, codecNone, recs))))
			b.ReportAllocs()
			for b.Loop() {
				if err := run(set); err != nil {
					b.Fatal(err)
				}
			}
		})
	})
}

func BenchmarkDecode(b *testing.B) {
	var c converter
	benchmarkFormats(b, 0, 2, func(set []byte) error {
		for c.reset(set, ample); c.in.next(); {
			c.in.records(func(Record) bool { return true })
		}
		return c.in.err
	})
}

func BenchmarkUpConvert(b *testing.B) {
	var out []byte
	benchmarkFormats(b, 0, 1, func(set []byte) (err error) {
		out, err = UpConvert(out[:0], set, ample)
		return err
	})
}

func BenchmarkDownConvert(b *testing.B) {
	var out []byte
	benchmarkFormats(b, 2, 2, func(set []byte) (err error) {
		out, _, err = DownConvert(out[:0], set, Down{Magic: 1, MaxBytes: ample, MaxPlain: ample})
		return err
	})
}

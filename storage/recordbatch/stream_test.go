package recordbatch

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"pgregory.net/rapid"

	"github.com/kcoord/kcoord/test/helpers/slow"
)

// TestStreamMatchesRecords reads Kafka's sets in both ways, also the damaged ones.
func TestStreamMatchesRecords(t *testing.T) {
	for _, pattern := range []string{"*.json", "corrupt.jsonl"} {
		eachKafkaSet(t, pattern, func(t *testing.T, s kafkaSet) {
			want, wantErr := decode(s.Hex)
			in, n := reader{data: s.Hex, maxPlain: ample, codecs: new(codecs)}, 0
			for in.next() {
				for r := range in.stream {
					if wantErr == nil && (n >= len(want) || !reflect.DeepEqual(r, want[n].Record)) {
						t.Fatalf("record %d is %+v", n, r)
					}
					n++
				}
			}
			if (in.err == nil) != (wantErr == nil) || wantErr == nil && n != len(want) {
				t.Errorf("%d of %d records; the error is %v, want %v", n, len(want), in.err, wantErr)
			}
		})
	}
}

func TestStreamingNeedsLittleMemory(t *testing.T) {
	const count, size = 100_000, 300
	value := bytes.Repeat([]byte("v"), 300_000)
	recs := make([]Record, count)
	for i := range recs {
		recs[i] = Record{Offset: int64(i), Value: value[:size-i%7]}
	}
	recs[count/2].Value = value // longer than the pieces of all codecs
	eachFormat(func(name string, magic int8, codec int16) {
		if magic < 2 && codecNames[codec] != "snappy" && !slow.Enabled() {
			return // the other combinations still cover each codec and each format
		}
		set, s, n := encodeSet(magic, codec, recs), Scanner{Streaming: true}, 0
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		noError(t, s.Scan(set, 2*count*size, func(b *Scanned) error {
			for r := range b.All {
				if r.Offset != int64(n) || !bytes.Equal(r.Value, recs[n].Value) {
					t.Fatalf("%s: record %d has offset %d and %d bytes", name, n, r.Offset, len(r.Value))
				}
				n++
			}
			for range b.All {
				break
			}
			return nil
		}))
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; n != count || allocated > count*size*2/3 {
			t.Errorf("%s: %d records took %d bytes", name, n, allocated)
		}
		if codec != codecNone {
			expectError(t, s.Scan(set, maxHeldBytes+1<<20, nil), ErrTooLarge)
		}
	})
}

// librdkafka writes Snappy without framing. Such a block cannot be decoded in pieces, so only the limit bounds its memory.
func TestStreamingLimitsASnappyBlock(t *testing.T) {
	const size = 8 << 20
	plain := encodeSet(2, codecNone, []Record{{Value: make([]byte, size)}})
	set, h := slices.Concat(plain[:HeaderSize], s2.EncodeSnappy(nil, plain[HeaderSize:])), readHeader(plain)
	h.Attributes |= Snappy
	finish(set, &h)
	for limit, want := range map[int]struct {
		err       error
		allocated uint64
	}{size: {ErrTooLarge, size / 8}, 4 * size: {nil, size + size/8}} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		err := (&Scanner{Streaming: true}).Scan(set, limit, func(*Scanned) error { return nil })
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; !errors.Is(err, want.err) || allocated > want.allocated {
			t.Errorf("limit %d: %v after %d bytes", limit, err, allocated)
		}
	}
}

func TestStreamingChecksWholeBatchFirst(t *testing.T) {
	for _, recs := range [][]Record{sampleRecords(maxHeldRecords+2, 0), sampleRecords(3, maxHeldBytes/2)} {
		set := encodeSet(2, Snappy, recs)
		h := readHeader(set)
		h.Count++
		finish(set, &h)
		err := (&Scanner{Streaming: true}).Scan(set, 2*maxHeldBytes, func(*Scanned) error { return errors.New("visited") })
		expectError(t, err, ErrCorrupt)
	}
}

type countingFile struct {
	*bytes.Reader
	read int
}

func (f *countingFile) ReadAt(p []byte, at int64) (int, error) {
	f.read += len(p)
	return f.Reader.ReadAt(p, at)
}

func TestChecksumsReadTheFileOnce(t *testing.T) {
	const size, calls = 1 << 20, 100
	head := encodeSet(2, codecNone, []Record{{Value: make([]byte, size)}})[:HeaderSize]
	file := &countingFile{Reader: bytes.NewReader(make([]byte, 2*size))}
	isValid := Checksums(file, 0)
	for i := range int64(calls) {
		_, err := isValid(1000*i, head)
		noError(t, err)
	}
	if file.read > 2*size+calls*2*checkpointEvery {
		t.Errorf("read %d bytes", file.read)
	}
}

func TestChecksumsMatchHasValidChecksum(t *testing.T) {
	noise := make([]byte, 80*checkpointEvery)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise)
	rapid.Check(t, func(t *rapid.T) {
		size := rapid.OneOf(rapid.IntRange(0, len(noise)), rapid.IntRange(checkpointEvery-100, checkpointEvery))
		batch := encodeSet(rapid.Int8Range(0, 2).Draw(t, "magic"), codecNone, []Record{{Value: noise[:size.Draw(t, "size")]}})
		if rapid.Bool().Draw(t, "damaged") {
			batch[rapid.IntRange(PeekSize, len(batch)-1).Draw(t, "byte")] ^= 1
		}
		position := size.Draw(t, "position")
		isValid := Checksums(bytes.NewReader(slices.Concat(noise[:position], batch)), int64(rapid.IntRange(0, position).Draw(t, "from")))
		for range 2 {
			if got, err := isValid(int64(position), batch[:min(len(batch), HeaderSize)]); err != nil || got != HasValidChecksum(batch) {
				t.Fatalf("%t, %v", got, err)
			}
		}
	})
}

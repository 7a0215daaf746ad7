package recordbatch

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/klauspost/compress/s2"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"pgregory.net/rapid"
)

// ample is a limit that no test reaches.
const ample = 1 << 30

// decoded is a record with the properties of its batch.
type decoded struct {
	Record
	magic               int8
	codec               string
	appendTime, control bool
}

func decode(set []byte) (recs []decoded, err error) {
	in := reader{data: set, maxPlain: ample, codecs: new(codecs)}
	for in.next() {
		for r := range in.records {
			r.Key, r.Value, r.Headers = bytes.Clone(r.Key), bytes.Clone(r.Value), bytes.Clone(r.Headers)
			recs = append(recs, decoded{r, in.magic, codecNames[in.codec()], in.attributes&LogAppendTime != 0, in.attributes&Control != 0})
		}
	}
	return recs, in.err
}

// downgraded is a model of DownConvert without limits.
func downgraded(recs []decoded, o Down) (out []decoded) {
	for _, d := range recs {
		d.magic, d.Headers, d.Attributes = min(d.magic, o.Magic), nil, 0
		if d.magic == 0 {
			d.Timestamp, d.appendTime = noTimestamp, false
		}
		if d.codec == "zstd" {
			d.codec = "none"
		}
		if !d.control && d.Offset >= o.From {
			out = append(out, d)
		}
	}
	return out
}

func noError(t rapid.TB, err error) {
	t.Helper()
	expectError(t, err, nil)
}

func expectError(t rapid.TB, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("the error is %v, want %v", err, want)
	}
}

func isConversionError(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrInvalid) || errors.Is(err, ErrTooLarge) || errors.Is(err, ErrCodec)
}

func expectRecords(t rapid.TB, set []byte, want []decoded) {
	t.Helper()
	got, err := decode(set)
	noError(t, err)
	if len(got) != len(want) {
		t.Fatalf("%d records, want %d", len(got), len(want))
	}
	for i := range got {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Fatalf("record %d:\n got %+v\nwant %+v", i, got[i], want[i])
		}
	}
}

// sampleRecords returns n records with values of size bytes, which compress like log lines.
func sampleRecords(n, size int) []Record {
	random := rand.New(rand.NewPCG(1, 2))
	recs := make([]Record, n)
	for i := range recs {
		var value []byte
		for len(value) < size {
			value = fmt.Appendf(value, `{"user":%d,"path":"/items/%x"}`, random.IntN(1e6), random.Uint32())
		}
		recs[i] = Record{Offset: int64(i), Timestamp: 1.7e12 + int64(i), Value: value[:size]}
	}
	return recs
}

// encodeSet encodes records as a producer does.
func encodeSet(magic int8, codec int16, recs []Record) []byte {
	var plain []byte
	last := recs[len(recs)-1].Offset
	if magic == 2 {
		h := Header{LastOffsetDelta: int32(last), BaseTimestamp: recs[0].Timestamp, Count: int32(len(recs))}
		plain = Encode(nil, h, recs)
		out := slices.Concat(plain[:HeaderSize], compressed(magic, codec, plain[HeaderSize:]))
		h.Attributes = codec
		finish(out, &h)
		return out
	}
	for _, r := range recs {
		plain = (&message{offset: r.Offset, timestamp: r.Timestamp, magic: magic, key: r.Key, value: r.Value}).appendTo(plain)
	}
	if codec == codecNone {
		return plain
	}
	return wrapper(magic, codec, last, compressed(magic, codec, plain))
}

func wrapper(magic int8, codec int16, offset int64, value []byte) []byte {
	return (&message{offset: offset, magic: magic, attributes: codec, value: value}).appendTo(nil)
}

func compressed(magic int8, codec int16, plain []byte) []byte {
	switch codec {
	case codecNone:
		return plain
	case codecZstd: // as a stream without a declared size, like Java's producer
		var out bytes.Buffer
		w, _ := zstd.NewWriter(&out, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
		_, _ = w.Write(plain)
		_ = w.Flush()
		_ = w.Close()
		return out.Bytes()
	}
	return new(codecs).compress(nil, plain, codec, magic)
}

// eachFormat visits each valid combination of magic and codec.
func eachFormat(visit func(name string, magic int8, codec int16)) {
	for magic := range int8(3) {
		for codec, name := range codecNames {
			if magic == 2 || codec != codecZstd {
				visit(fmt.Sprintf("magic%d/%s", magic, name), magic, int16(codec))
			}
		}
	}
}

func TestUpConvertValidates(t *testing.T) {
	recs := sampleRecords(2, 30)
	zero, one, two, zipped := encodeSet(0, codecNone, recs), encodeSet(1, codecNone, recs), encodeSet(2, codecNone, recs), encodeSet(1, codecGzip, recs)
	cut := one[:len(one)-1]
	bad := slices.Concat(cut, []byte{0})
	zip := func(set []byte) []byte { return wrapper(1, codecGzip, 1, compressed(1, codecGzip, set)) }
	var frame bytes.Buffer
	w := lz4.NewWriter(&frame)
	noError(t, w.Apply(lz4.BlockChecksumOption(true), lz4.ChecksumOption(true), lz4.SizeOption(uint64(len(one)))))
	_, err := w.Write(one)
	noError(t, errors.Join(err, w.Close()))
	for name, c := range map[string]struct {
		set     []byte
		records int
		err     error
	}{
		"empty":                       {nil, 0, nil},
		"only message cut":            {one[:30], 0, nil},
		"last message cut":            {cut, 1, nil},
		"magic 2":                     {two, 2, nil},
		"wrapper at offset 0":         {wrapper(1, codecGzip, 0, compressed(1, codecGzip, one)), 2, nil},
		"short padding after gzip":    {wrapper(1, codecGzip, 1, append(compressed(1, codecGzip, one), 0)), 2, nil},
		"long padding after gzip":     {wrapper(1, codecGzip, 1, append(compressed(1, codecGzip, one), make([]byte, 20)...)), 2, nil},
		"two gzip streams":            {wrapper(1, codecGzip, 1, bytes.Repeat(compressed(1, codecGzip, one), 2)), 4, nil},
		"two snappy streams":          {wrapper(1, Snappy, 1, bytes.Repeat(compressed(1, Snappy, one), 2)), 4, nil},
		"snappy without framing":      {wrapper(1, Snappy, 1, s2.EncodeSnappy(nil, one)), 2, nil},
		"lz4 with all options":        {wrapper(1, codecLZ4, 1, frame.Bytes()), 2, nil},
		"new lz4 checksum in magic 0": {wrapper(0, codecLZ4, 1, compressed(1, codecLZ4, zero)), 2, nil},
		"old lz4 checksum in magic 1": {wrapper(1, codecLZ4, 1, compressed(0, codecLZ4, one)), 0, ErrCorrupt},
		"snappy claims 2 GB":          {wrapper(1, Snappy, 1, []byte("\xff\xff\xff\xff\x07")), 0, ErrCorrupt},
		"wrong checksum":              {bad, 0, ErrCorrupt},
		"wrong inner checksum":        {zip(bad), 0, ErrCorrupt},
		"magic 0 then 1":              {slices.Concat(zero, one), 0, ErrInvalid},
		"magic 0 within 1":            {zip(zero), 0, ErrInvalid},
		"two wrappers":                {slices.Concat(zipped, zipped), 0, ErrInvalid},
		"message then wrapper":        {slices.Concat(one, zipped), 0, ErrInvalid},
		"two batches":                 {slices.Concat(two, two), 0, ErrInvalid},
		"nested wrappers":             {zip(zipped), 0, ErrInvalid},
		"empty wrapper":               {zip(nil), 0, ErrInvalid},
		"negative timestamp":          {encodeSet(1, codecNone, []Record{{Timestamp: -2}}), 0, ErrInvalid},
		"transaction":                 {Encode(nil, Header{Attributes: Transactional}, recs[:1]), 0, ErrInvalid},
		"zstd in magic 1":             {encodeSet(1, codecZstd, recs), 0, ErrInvalid},
		"unknown codec":               {wrapper(1, 5, 1, one), 0, ErrCodec},
	} {
		t.Run(name, func(t *testing.T) {
			out, err := UpConvert([]byte("before"), c.set, ample)
			expectError(t, err, c.err)
			out, kept := bytes.CutPrefix(out, []byte("before"))
			got, err := decode(out)
			if !kept || err != nil || len(got) != c.records || c.records == 0 && len(out) > 0 {
				t.Errorf("%d records in %x, want %d: %v", len(got), out, c.records, err)
			}
		})
	}
}

// TestDownConvertInPieces checks that a consumer gets each record once if its limit is enough for one record.
func TestDownConvertInPieces(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		recs := sampleRecords(rapid.IntRange(1, 40).Draw(t, "records"), 50)
		for i := range recs {
			recs[i].Offset *= 3 // gaps from compaction
		}
		log := encodeSet(2, rapid.Int16Range(0, codecZstd).Draw(t, "codec"), recs)
		o := Down{Magic: rapid.Int8Range(0, 1).Draw(t, "magic"), MaxBytes: rapid.IntRange(84, 900).Draw(t, "limit"), MaxPlain: ample}
		for len(recs) > 0 {
			out, next, err := DownConvert(make([]byte, 1000), log, o)
			noError(t, err)
			out = out[1000:]
			if converted, _ := decode(out); (len(converted) < len(recs)) != (next == o.From) || len(out) >= 2*o.MaxBytes {
				t.Fatalf("from %d: %d of %d records in %d bytes, next offset %d", o.From, len(converted), len(recs), len(out), next)
			}
			whole, _ := Cut(out, o.MaxBytes)
			got, err := decode(whole)
			if err != nil || len(got) == 0 {
				t.Fatalf("no records from offset %d: %v", o.From, err)
			}
			for _, d := range got {
				if d.Offset != recs[0].Offset || !bytes.Equal(d.Value, recs[0].Value) {
					t.Fatalf("got %+v, want %+v", d, recs[0])
				}
				o.From, recs = d.Offset+1, recs[1:]
			}
		}
	})
}

func TestDownConvertKeepsBatchesBeforeError(t *testing.T) {
	good := encodeSet(2, codecGzip, sampleRecords(2, 10))
	bad := Encode(nil, Header{BaseOffset: 2, LastOffsetDelta: 1}, []Record{{Offset: 3}, {Offset: 2}})
	out, next, err := DownConvert(nil, slices.Concat(good, bad), Down{MaxBytes: ample, MaxPlain: ample})
	expectError(t, err, ErrCorrupt)
	if got, _ := decode(out); len(got) != 2 || next != 2 {
		t.Errorf("%d records, next offset %d", len(got), next)
	}
}

func TestDownConvertReturnsOneMessageBeyondLimit(t *testing.T) {
	eachFormat(func(name string, magic int8, codec int16) {
		out, _, err := DownConvert(nil, encodeSet(magic, codec, sampleRecords(3, 10)), Down{MaxPlain: ample})
		noError(t, err)
		got, _ := decode(out)
		if whole, first := Cut(out, len(out)-1); len(got) != 1 || len(whole) != 0 || first != len(out) {
			t.Errorf("%s: %d records in %d bytes, Cut returns %d bytes and size %d", name, len(got), len(out), len(whole), first)
		}
	})
}

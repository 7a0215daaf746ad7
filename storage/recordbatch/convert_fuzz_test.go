package recordbatch

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"testing"
)

func FuzzMagic0(f *testing.F) { fuzzFormat(f, 0) }
func FuzzMagic1(f *testing.F) { fuzzFormat(f, 1) }
func FuzzMagic2(f *testing.F) { fuzzFormat(f, 2) }

func fuzzFormat(f *testing.F, magic int8) {
	eachFormat(func(_ string, m int8, codec int16) {
		if m == magic {
			f.Add(encodeSet(magic, codec, sampleRecords(3, 40)))
		}
	})
	f.Fuzz(func(t *testing.T, set []byte) {
		checkConversions(t, set)
		set = withChecksums(set, magic)
		checkConversions(t, set)
		if magic < 2 {
			checkConversions(t, wrapper(magic, Snappy, 100, appendSnappy(nil, set)))
		}
	})
}

// withChecksums repairs the magic and the checksum of each batch, so that mutations reach the records and the codecs.
func withChecksums(set []byte, magic int8) []byte {
	set = bytes.Clone(set)
	for rest := set; ; {
		size, _ := entrySize(rest)
		if size == 0 {
			return set
		}
		rest[atMagic] = byte(magic)
		if magic == 2 {
			binary.BigEndian.PutUint32(rest[atCRC:], crc32.Checksum(rest[atAttributes:size], castagnoli))
		} else {
			binary.BigEndian.PutUint32(rest[atMessageCRC:], crc32.ChecksumIEEE(rest[atMagic:size]))
		}
		rest = rest[size:]
	}
}

// checkConversions checks that each error has a known kind, that each output is readable, and that an accepted set keeps
// its records in both directions.
func checkConversions(t *testing.T, set []byte) {
	t.Helper()
	const maxPlain = 64 << 10
	for magic := range int8(2) {
		out, _, err := DownConvert(nil, set, Down{Magic: magic, From: 1, MaxBytes: 200, MaxPlain: maxPlain})
		if err != nil && !isConversionError(err) {
			t.Fatal(err)
		}
		_, err = decode(out)
		noError(t, err)
	}
	batch, err := UpConvert(nil, set, maxPlain)
	if isConversionError(err) {
		return
	}
	noError(t, err)
	want, err := decode(set)
	noError(t, err)
	for i := range want {
		if d := &want[i]; d.magic < 2 {
			d.Offset, d.Headers, d.magic, d.appendTime = int64(i), noHeaders, 2, false
		}
	}
	expectRecords(t, batch, want)
	for magic := range int8(2) {
		o := Down{Magic: magic, MaxBytes: ample, MaxPlain: ample}
		out, _, err := DownConvert(nil, batch, o)
		noError(t, err)
		expectRecords(t, out, downgraded(want, o))
	}
}

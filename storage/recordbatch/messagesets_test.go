package recordbatch

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/internal/codec/recordbin/recordtest"
)

// hexBytes keeps nil and empty apart.
type hexBytes []byte

func (h *hexBytes) UnmarshalText(text []byte) (err error) {
	*h, err = hex.AppendDecode([]byte{}, text)
	return err
}

// kafkaSet is a message set, and what Kafka 3.9.1 did with it.
type kafkaSet struct {
	Name, TimestampType            string
	Hex, Input                     hexBytes
	ToMagic                        int8
	FirstOffset, NextOffset        int64
	MaxTimestamp                   int64
	ValidBytes                     int
	DownConvert                    []kafkaSet
	Kafka, BatchIterationException any // exceptions
	Batches                        []struct {
		Magic                             int8
		Compression, TimestampType        string
		MaxTimestamp, NextOffset          int64
		IsControl, Valid                  bool
		HeaderException, RecordsException any
		Records                           []struct {
			Offset, Timestamp int64
			Key, Value        hexBytes
			Headers           []struct {
				Key   string
				Value hexBytes
			}
		}
	}
}

func (s *kafkaSet) records() (recs []decoded) {
	for _, b := range s.Batches {
		for _, r := range b.Records {
			d := decoded{
				Record: Record{Offset: r.Offset, Timestamp: r.Timestamp, Key: r.Key, Value: r.Value},
				magic:  b.Magic, codec: b.Compression, appendTime: b.TimestampType == "LogAppendTime", control: b.IsControl,
			}
			if b.Magic == 2 {
				d.Headers = binary.AppendVarint(nil, int64(len(r.Headers)))
			}
			for _, h := range r.Headers {
				d.Headers = appendNullable(appendNullable(d.Headers, []byte(h.Key)), h.Value)
			}
			recs = append(recs, d)
		}
	}
	return recs
}

// eachKafkaSet runs a subtest for each set in the fixtures that match pattern.
func eachKafkaSet(t *testing.T, pattern string, test func(*testing.T, kafkaSet)) {
	t.Helper()
	fixtures := recordtest.Fixtures(t)
	files := recordtest.Glob(t, fixtures, "messagesets/"+pattern)
	for _, file := range files {
		text, err := fs.ReadFile(fixtures, file)
		noError(t, err)
		for d := json.NewDecoder(bytes.NewReader(text)); d.More(); {
			var s kafkaSet
			noError(t, d.Decode(&s))
			if name, ok := strings.CutSuffix(file, ".json"); ok {
				s.Name = filepath.Base(name)
				s.Hex, err = fs.ReadFile(fixtures, name+".bin")
				noError(t, err)
			}
			t.Run(s.Name, func(t *testing.T) { test(t, s) })
		}
	}
}

func TestReadMatchesKafka(t *testing.T) {
	eachKafkaSet(t, "*.json", func(t *testing.T, s kafkaSet) {
		expectRecords(t, s.Hex, s.records())
		if whole, _ := Cut(s.Hex, ample); len(whole) != s.ValidBytes {
			t.Errorf("%d valid bytes, want %d", len(whole), s.ValidBytes)
		}
	})
}

func TestDownConvertMatchesKafka(t *testing.T) {
	eachKafkaSet(t, "*.json", func(t *testing.T, s kafkaSet) {
		for _, want := range s.DownConvert {
			o := Down{Magic: want.ToMagic, From: want.FirstOffset, MaxBytes: ample, MaxPlain: ample}
			out, next, err := DownConvert(nil, s.Hex, o)
			noError(t, err)
			if n := len(s.Batches); n > 0 && next != max(o.From, s.Batches[n-1].NextOffset) {
				t.Errorf("%+v: next offset is %d, want %d", o, next, s.Batches[n-1].NextOffset)
			}
			if want.Kafka != nil { // Kafka refuses zstd
				expectRecords(t, out, downgraded(s.records(), o))
				continue
			}
			// Kafka keeps the earlier records of a compressed batch, and clients skip them.
			recs := slices.DeleteFunc(want.records(), func(d decoded) bool { return d.Offset < o.From })
			expectRecords(t, out, recs)
			if len(recs) == len(want.records()) && !bytes.Equal(unwrapped(t, out), unwrapped(t, want.Hex)) {
				t.Errorf("%+v:\n got %x\nwant %x", o, unwrapped(t, out), unwrapped(t, want.Hex))
			}
		}
	})
}

// unwrapped replaces the value of each wrapper with the codec's header and the decompressed bytes, because the
// compressed bytes depend on the library. It makes the inner offsets absolute.
func unwrapped(t *testing.T, set []byte) (out []byte) {
	t.Helper()
	var c converter
	for c.reset(set, ample); c.in.next(); {
		m, codec := c.in.message, c.in.codec()
		if codec == codecNone {
			out = append(out, set[c.in.pos:c.in.end]...)
			continue
		}
		plain, err := c.codecs.decompress(m.value, codec, m.magic, ample)
		noError(t, err)
		inner := innerSet{wrapper: &m}
		_, err = inner.check(plain)
		noError(t, err)
		noError(t, inner.findBase())
		shiftOffsets(plain, inner.base)
		header := map[int16]int{codecGzip: 4, Snappy: 16, codecLZ4: 7}[codec]
		m.value = slices.Concat(m.value[:header], plain)
		out = m.appendTo(out)
	}
	return out
}

// TestAssignMatchesKafka compares an old broker's log with the path through kcoord: the set is converted up, gets its
// offsets from a broker of today, and is converted down.
func TestAssignMatchesKafka(t *testing.T) {
	eachKafkaSet(t, "assign.jsonl", func(t *testing.T, s kafkaSet) {
		out, err := UpConvert(nil, s.Input, ample)
		if s.Kafka != nil {
			expectError(t, err, ErrInvalid)
			return
		}
		noError(t, err)
		h := readHeader(out)
		h.BaseOffset = s.NextOffset
		if s.TimestampType == "LogAppendTime" {
			h.Attributes |= LogAppendTime
			h.MaxTimestamp = s.MaxTimestamp
		}
		if h.MaxTimestamp != s.MaxTimestamp {
			t.Errorf("the maximum timestamp is %d, want %d", h.MaxTimestamp, s.MaxTimestamp)
		}
		finish(out, &h)
		if s.ToMagic < 2 {
			out, _, err = DownConvert(nil, out, Down{Magic: s.ToMagic, MaxBytes: ample, MaxPlain: ample})
			noError(t, err)
		}
		expectRecords(t, out, s.records())
	})
}

func TestDamagedSetsMatchKafka(t *testing.T) {
	// Kafka's iterators read these sets. Its brokers refuse them later, when they validate a Produce request.
	stricter := regexp.MustCompile(`^m[01]-(wrap-(othermagic|innercrc)|snappy-payload-byte-crcok)$|^m2-.*-(base-negative|lastdelta-neg)$|^m2-none-count-zero$`)
	place := regexp.MustCompile(`^offset -?\d+ at byte \d+: `)
	eachKafkaSet(t, "corrupt.jsonl", func(t *testing.T, s kafkaSet) {
		damaged := s.BatchIterationException != nil || stricter.MatchString(s.Name)
		for _, b := range s.Batches {
			damaged = damaged || !b.Valid || b.HeaderException != nil || b.RecordsException != nil
		}
		if !damaged {
			expectRecords(t, s.Hex, s.records())
			return
		}
		_, readErr := decode(s.Hex)
		_, upErr := UpConvert(nil, s.Hex, ample)
		for _, err := range []error{readErr, upErr} {
			if !isConversionError(err) || errors.Is(err, ErrTooLarge) || !place.MatchString(err.Error()) {
				t.Errorf("the error is %v", err)
			}
		}
	})
}

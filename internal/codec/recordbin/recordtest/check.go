package recordtest

import (
	"encoding/hex"
	"errors"
	"testing"

	"github.com/kcoord/kcoord/internal/codec/recordbin"
)

// Result describes how a codec decoded a record.
type Result struct {
	Name      string // Kafka's name of the message
	Version   int16  // version of a value; for a key, its record type
	JSON      []byte
	Rewritten []byte // the record after decoding and encoding
	Tombstone bool
}

// Codec is the codec package under test.
type Codec struct {
	Key   func(b []byte) (Result, error)
	Value func(key, b []byte) (Result, error) // b is nil for a tombstone
}

// Check compares a codec with one line of the fixtures.
func (c Codec) Check(t *testing.T, l *Line) {
	t.Helper()
	record, key := l.Bytes(t)
	read := func(b []byte) (Result, error) {
		if l.Key == nil {
			return c.Key(b)
		}
		if _, err := c.Key(key); err != nil {
			return Result{}, err
		}
		return c.Value(key, b)
	}
	got, err := read(record)
	outcome := Decoded
	switch {
	case errors.Is(err, recordbin.ErrUnknownType):
		outcome = Ignored
	case err != nil:
		outcome = Exception
	case got.Tombstone:
		outcome = Tombstone
	}
	want, wantJSON, rewrite := l.Want()
	if outcome != want {
		t.Errorf("%s v%d, %s: %s (%v), want %s\n%s", l.Type, l.Version, l.Note, outcome, err, want, l.Raw)
		return
	}
	if outcome != Decoded {
		return
	}
	if wantJSON != nil && !SameJSON(got.JSON, wantJSON) {
		t.Errorf("%s v%d, %s: is decoded as\n%s, want\n%s", l.Type, l.Version, l.Note, got.JSON, wantJSON)
	}
	if got.Version != l.Version {
		t.Errorf("%s v%d, %s: read as version %d", l.Type, l.Version, l.Note, got.Version)
	}
	if hex.EncodeToString(got.Rewritten) == rewrite {
		return
	}
	// The encoding differs from the expected bytes. That is allowed only for a value with a later version than Kafka knows. Kafka
	// refuses such a value, so the fixtures do not say how to encode it again. kcoord does read it. The new encoding must then be
	// shorter than the original, and have the same content.
	again, err := read(got.Rewritten)
	if len(l.JSONAsHighest) == 0 || err != nil || !SameJSON(again.JSON, wantJSON) || len(got.Rewritten) >= len(record) {
		t.Errorf("%s v%d, %s: is encoded again as\n%x, want\n%s", l.Type, l.Version, l.Note, got.Rewritten, rewrite)
	}
}

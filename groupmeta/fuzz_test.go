package groupmeta_test

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/codec/recordbin/recordtest"
)

// maxAllocPerByte limits the memory that decoding allocates per input byte. An empty string is one byte in a record,
// but takes 16 bytes in Go's memory. An empty array takes up to 24 bytes.
const maxAllocPerByte = 32

func unhex(t testing.TB, s string) []byte {
	t.Helper()
	b, err := hex.DecodeString(s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// FuzzDecodeKey checks that decoding does not panic or allocate much, and that encoding gives the same key.
func FuzzDecodeKey(f *testing.F) {
	for _, l := range recordtest.Load(f, "testdata") {
		if record, key := l.Bytes(f); key != nil {
			f.Add(key)
		} else {
			f.Add(record)
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		group, typ, groupErr := groupmeta.GroupOfKey(b)
		k, err := groupmeta.DecodeKey(b)
		if err != nil {
			return
		}
		if groupErr != nil || typ != k.Type() || string(group) != k.GroupID() {
			t.Fatalf("GroupOfKey: %q, %s, %v; DecodeKey: %q, %s", group, typ, groupErr, k.GroupID(), k.Type())
		}
		if n := recordtest.Footprint(k); n > 200+maxAllocPerByte*len(b) {
			t.Fatalf("%d bytes allocated for %d", n, len(b))
		}
		again, err := k.AppendTo(nil)
		if err != nil {
			return // a string grew beyond 32767 bytes when its malformed UTF-8 was replaced
		}
		got, err := groupmeta.DecodeKey(again)
		if err != nil || !reflect.DeepEqual(got, k) {
			t.Fatalf("%+v became %+v, %v", k, got, err)
		}
	})
}

// FuzzDecodeValue checks the same as FuzzDecodeKey, but for values.
func FuzzDecodeValue(f *testing.F) {
	for _, l := range recordtest.Load(f, "testdata") {
		record, key := l.Bytes(f)
		if typ, err := groupmeta.TypeOfKey(key); err == nil && record != nil {
			f.Add(int16(typ), record)
		}
	}
	f.Fuzz(func(t *testing.T, typ int16, b []byte) {
		if b == nil {
			return
		}
		v, version, err := groupmeta.DecodeValue(groupmeta.Type(typ), b)
		if err != nil {
			return
		}
		if n := recordtest.Footprint(v); n > 500+maxAllocPerByte*len(b) {
			t.Fatalf("%d bytes allocated for %d", n, len(b))
		}
		again, err := v.AppendTo(nil, version)
		if err != nil {
			return // a string grew beyond 32767 bytes when its malformed UTF-8 was replaced
		}
		got, gotVersion, err := groupmeta.DecodeValue(groupmeta.Type(typ), again)
		if err != nil || gotVersion != version || !reflect.DeepEqual(got, v) {
			t.Fatalf("v%d %+v became v%d %+v, %v", version, v, gotVersion, got, err)
		}
		if a, b := v.AppendJSON(nil, version), got.AppendJSON(nil, version); !bytes.Equal(a, b) {
			t.Fatalf("%s became %s", a, b)
		}
	})
}

package wire

import (
	"encoding/binary"
	"reflect"
	"runtime"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// newest returns the last version of a request that its layout describes.
func newest(req kmsg.Request) int16 {
	removed := map[int16]int16{1: 3, 2: 0, 19: 1, 20: 0, 23: 1, 29: 0, 30: 0, 31: 0, 38: 0, 39: 0, 40: 0, 41: 0}
	if v, ok := removed[req.Key()]; ok {
		return v
	}
	return req.MaxVersion()
}

// TestLayouts compares the layouts with the requests that kmsg writes, in all versions.
func TestLayouts(t *testing.T) {
	for key, fields := range layouts {
		req := key.Request()
		fill(reflect.ValueOf(req).Elem())
		for v := range newest(req) + 1 {
			req.SetVersion(v)
			d := Decoder{body: req.AppendTo(nil), flexible: req.IsFlexible()}
			d.skipFields(fields, v)
			d.SkipTags()
			if d.Malformed || len(d.body) > 0 {
				t.Errorf("API %d v%d: malformed: %v, %d bytes left", key, v, d.Malformed, len(d.body))
			}
		}
	}
}

// fill sets all fields.
func fill(v reflect.Value) {
	switch v.Kind() {
	case reflect.Struct:
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; name != "Version" && name != "UnknownTags" {
				fill(v.Field(i))
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 2, 2))
		fill(v.Index(0))
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		fill(v.Elem())
	case reflect.String:
		v.SetString("some text")
	}
}

// TestRequiredListsAreNotNull replaces each list and all bytes of each request by null. kmsg alone would read them as
// empty.
func TestRequiredListsAreNotNull(t *testing.T) {
	for key, fields := range layouts {
		req := key.Request()
		fill(reflect.ValueOf(req).Elem())
		for v := range newest(req) + 1 {
			req.SetVersion(v)
			body := req.AppendTo(nil)
			d, null := Decoder{body: body, flexible: req.IsFlexible()}, []byte{0xff, 0xff, 0xff, 0xff}
			if d.flexible {
				null = []byte{0}
			}
			for _, at := range d.requiredLists(fields, v, len(body)) {
				broken := slices.Concat(body[:at[0]], null, body[at[1]:])
				if again := key.Request(); DecodeRequest(setVersion(again, v), broken) == nil {
					t.Errorf("API %d v%d: null at %d was accepted", key, v, at[0])
				}
			}
			if again := key.Request(); DecodeRequest(setVersion(again, v), body) != nil {
				t.Errorf("API %d v%d: a valid request was refused", key, v)
			}
		}
	}
}

func setVersion(req kmsg.Request, v int16) kmsg.Request {
	req.SetVersion(v)
	return req
}

// requiredLists returns where each list and each byte array that must not be null starts and ends. The body has n
// bytes.
func (d *Decoder) requiredLists(fields []field, version int16, n int) (all [][2]int) {
	for i := range fields {
		f, from := fields[i:i+1], n-len(d.body)
		if inside := *d; f[0].kind == '[' && version >= f[0].min && version <= f[0].max {
			for left := inside.ArrayLen(1); left > 0; left-- {
				all = append(all, inside.requiredLists(f[0].elements, version, n)...)
				if len(f[0].elements) > 1 {
					inside.SkipTags()
				}
			}
		}
		d.skipFields(f, version)
		if n-len(d.body) > from && (f[0].kind == '[' && !f[0].nullable || f[0].kind == 'b') {
			all = append(all, [2]int{from, n - len(d.body)})
		}
	}
	return all
}

// TestLongArraysAllocateNothing refuses a request whose elements would take 160 MB.
func TestLongArraysAllocateNothing(t *testing.T) {
	const keys = 10_000_000
	body := append(binary.AppendUvarint([]byte{0}, keys+1), make([]byte, keys+1)...)
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.Version = 4
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	err := DecodeRequest(req, body)
	runtime.ReadMemStats(&after)
	if err == nil || after.TotalAlloc-before.TotalAlloc > 1<<20 {
		t.Errorf("%v, and %d bytes were allocated", err, after.TotalAlloc-before.TotalAlloc)
	}
}

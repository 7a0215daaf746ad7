package wire

import (
	"math"
	"reflect"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/codec/recordbin"
)

// MaxStringLen is the length of the longest string that Kafka reads: older versions of requests have only two bytes for
// the length.
const MaxStringLen = math.MaxInt16

// DecodeRequest decodes body into req, in the version that is set in req. As in Kafka, invalid UTF-8 becomes U+FFFD. Strings in
// stored records get the same replacement when they are read, so a group keeps its name after a restart.
func DecodeRequest(req kmsg.Request, body []byte) error {
	if _, ok := Validate(req.Key(), req.GetVersion(), req.IsFlexible(), body); !ok {
		return ErrMalformed
	}
	if req.ReadFrom(body) != nil || !repairStrings(reflect.ValueOf(req).Elem()) {
		return ErrMalformed
	}
	return nil
}

// RepairString replaces invalid UTF-8 as Kafka does. The result can be longer than MaxStringLen.
func RepairString(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	return recordbin.JavaString([]byte(s))
}

// repairStrings replaces invalid UTF-8 in all strings of a message. It returns false if a string is too long.
func repairStrings(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.String:
		v.SetString(RepairString(v.String()))
		return v.Len() <= MaxStringLen
	case reflect.Pointer:
		return v.IsNil() || repairStrings(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if !repairStrings(v.Field(i)) {
				return false
			}
		}
	case reflect.Slice:
		switch v.Type().Elem().Kind() {
		case reflect.String, reflect.Pointer, reflect.Struct, reflect.Slice:
			for i := range v.Len() {
				if !repairStrings(v.Index(i)) {
					return false
				}
			}
		}
	}
	return true
}

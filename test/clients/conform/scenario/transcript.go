package scenario

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// label is the name that the transcript shows for a value that differs between runs.
type label struct{ value, name string }

// Label shows a member id, producer id or topic id as «name» from now on.
func (r *Run) Label(name string, value any) {
	v := fmt.Sprint(value)
	if v == "" {
		r.Fail("%s is empty", name)
	}
	r.labels = append(r.labels, label{v, name})
	slices.SortStableFunc(r.labels, func(a, b label) int { return len(b.value) - len(a.value) })
}

// omittedFields contain values that no client may rely on.
var omittedFields = []string{
	"Version", "ThrottleMillis", "ErrorMessage", "UnknownTags", "Host", "Port", "NodeID", "Rack", "ClientHost",
	"TimeoutMillis", "StartTimestamp", "UpdateTimestamp", "StatusDetail",
}

var epochFields = []string{"MemberEpoch", "GroupEpoch", "AssignmentEpoch", "Generation"}

// show formats a request or response for the transcript.
func (r *Run) show(message any) string {
	var b strings.Builder
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false)
	r.check(enc.Encode(r.normalize(reflect.ValueOf(message))))
	return strings.TrimSpace(b.String())
}

// normalize converts a part of a message into maps, sorted lists and labeled strings.
func (r *Run) normalize(v reflect.Value) any {
	switch v.Kind() {
	case reflect.Invalid:
		return nil
	case reflect.Pointer, reflect.Interface:
		return r.normalize(v.Elem())
	case reflect.Struct:
		return r.normalizeStruct(v)
	case reflect.Slice:
		if b, ok := v.Interface().([]byte); ok {
			if b == nil {
				return nil
			}
			return r.showText(fmt.Sprintf("%q", b))
		}
		return r.normalizeList(v)
	case reflect.String:
		return r.showText(v.String())
	}
	if id, ok := v.Interface().([16]byte); ok {
		if id == [16]byte{} {
			return ""
		}
		return r.showText(showUUID(id))
	}
	if v.CanInt() { // without the methods of kmsg's enums
		return v.Int()
	}
	return v.Interface()
}

func (r *Run) normalizeStruct(v reflect.Value) map[string]any {
	fields := map[string]any{}
	for f, value := range v.Fields() {
		if r.quorum != nil {
			if shown, ok := r.quorum.showField(f.Name, value); ok {
				fields[f.Name] = shown
				continue
			}
		}
		switch {
		case slices.Contains(omittedFields, f.Name) || !f.IsExported():
		case strings.HasSuffix(f.Name, "ErrorCode"):
			fields[f.Name] = showCode(int16(value.Int()))
		case r.hidesEpochs && slices.Contains(epochFields, f.Name) && value.Int() > 0:
			fields[f.Name] = "some"
		case f.Name == "ProducerID":
			fields[f.Name] = r.showProducerID(value.Int())
		case f.Name == "ProducerIDFilters":
			ids := make([]any, value.Len())
			for i := range ids {
				ids[i] = r.showProducerID(value.Index(i).Int())
			}
			fields[f.Name] = ids
		default:
			fields[f.Name] = r.normalize(value)
		}
	}
	if fields["Topic"] == "__consumer_offsets" {
		fields["Partitions"] = "*" // the partition depends on the group's name
	}
	return fields
}

func (r *Run) normalizeList(v reflect.Value) []any {
	list := make([]any, v.Len())
	for i := range list {
		list[i] = r.normalize(v.Index(i))
	}
	key := func(element any) string {
		b, err := json.Marshal(element)
		r.check(err)
		return string(b)
	}
	slices.SortFunc(list, func(a, b any) int { return strings.Compare(key(a), key(b)) })
	return list
}

// showProducerID returns the label of a producer id, or the number if it has none.
func (r *Run) showProducerID(id int64) any {
	for _, l := range r.labels {
		if l.value == strconv.FormatInt(id, 10) {
			return "«" + l.name + "»"
		}
	}
	return id
}

// showText replaces labeled values and removes the run's prefix. It ignores numbers and short values, which can occur
// in any text by chance.
func (r *Run) showText(s string) string {
	for _, l := range r.labels {
		if _, err := strconv.Atoi(l.value); err != nil && len(l.value) >= 4 {
			s = strings.ReplaceAll(s, l.value, "«"+l.name+"»")
		}
	}
	return strings.ReplaceAll(s, r.prefix, "")
}

func showUUID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

func showCode(code int16) string {
	if code == 0 {
		return "0"
	}
	return fmt.Sprintf("%d %s", code, kerr.TypedErrorForCode(code).Message)
}

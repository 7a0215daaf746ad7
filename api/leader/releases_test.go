package leader

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"strconv"
	"strings"
	"testing"
)

var record = flag.String("record", "", "record the current build as the release with this name")

// TestReleasedMessages decodes the bytes that each release sends. Gob drops a field silently if it was renamed, so a
// JSON file beside the bytes has the values that must arrive. Package test/source/compat says how to add a release.
func TestReleasedMessages(t *testing.T) {
	for name, typ := range map[string]reflect.Type{"request": reflect.TypeFor[request](), "response": reflect.TypeFor[response]()} {
		if *record != "" {
			recordMessage(t, filepath.Join("testdata", *record+"-"+name), typ)
		}
		files, _ := filepath.Glob("testdata/*-" + name + ".gob")
		if len(files) == 0 {
			t.Errorf("no release has a recorded %s", name)
		}
		for _, file := range files {
			sent, err1 := os.ReadFile(file)
			values, err2 := os.ReadFile(strings.TrimSuffix(file, ".gob") + ".json")
			got, want := reflect.New(typ).Interface(), reflect.New(typ).Interface()
			strict := json.NewDecoder(bytes.NewReader(values))
			strict.DisallowUnknownFields()
			if err := errors.Join(err1, err2, gob.NewDecoder(bytes.NewReader(sent)).Decode(got), strict.Decode(want)); err != nil {
				t.Errorf("%s: %v", file, err)
			} else if !reflect.DeepEqual(got, want) {
				decoded, _ := json.Marshal(got)
				t.Errorf("%s:\n got %s\nwant %s", file, decoded, values)
			}
		}
	}
}

func recordMessage(t *testing.T, base string, typ reflect.Type) {
	message := reflect.New(typ)
	setAllFields(message.Elem(), new(0))
	var sent bytes.Buffer
	values, err := json.Marshal(message.Interface())
	err = errors.Join(err, gob.NewEncoder(&sent).EncodeValue(message))
	if err = errors.Join(err, os.WriteFile(base+".gob", sent.Bytes(), 0o644), os.WriteFile(base+".json", append(values, '\n'), 0o644)); err != nil {
		t.Fatal(err)
	}
}

// setAllFields gives each exported field its own value, because gob does not send zeros.
func setAllFields(v reflect.Value, count *int) {
	*count++
	switch kind := v.Kind(); {
	case !v.CanSet():
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			setAllFields(field, count)
		}
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		setAllFields(v.Elem(), count)
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		setAllFields(v.Index(0), count)
	case kind == reflect.Array:
		setAllFields(v.Index(0), count)
	case kind == reflect.Map:
		key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		setAllFields(key, count)
		setAllFields(value, count)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(key, value)
	case kind == reflect.Bool:
		v.SetBool(true)
	case kind == reflect.String:
		v.SetString(strconv.Itoa(*count))
	default:
		v.Set(reflect.ValueOf(*count).Convert(v.Type()))
	}
}

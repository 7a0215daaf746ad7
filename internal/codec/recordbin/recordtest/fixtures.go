// Package recordtest contains what the tests of both codecs share. It reads Kafka's fixtures, creates random records,
// and measures how much memory a decoded record takes.
package recordtest

import (
	"archive/zip"
	"bytes"
	"encoding/hex"
	"encoding/json"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// Line is one line of the fixtures: a record, and how Kafka decodes it. The README of the fixtures describes the
// fields.
type Line struct {
	Type          string
	Version       int16
	Hex           *string
	Key           *string
	JSON          json.RawMessage
	JSONAsHighest json.RawMessage
	Case          string
	Note          string
	Kafka         struct {
		Outcome            string
		Rewrite            string
		RewriteException   json.RawMessage
		TransactionLogRead struct{ Outcome string }
	}

	Raw []byte `json:"-"`
}

// Fixtures returns the files that Apache Kafka wrote. test/testdata/README.md describes them.
func Fixtures(t testing.TB) fs.FS {
	t.Helper()
	dir, _ := os.Getwd()
	for ; ; dir = filepath.Dir(dir) {
		archive, err := zip.OpenReader(filepath.Join(dir, "test", "testdata", "kafka-fixtures.zip"))
		if err == nil {
			t.Cleanup(func() { _ = archive.Close() })
			return archive
		}
		if !os.IsNotExist(err) || dir == filepath.Dir(dir) {
			t.Fatal(err)
		}
	}
}

// Glob returns the names of the files that match a pattern. It fails if there are none.
func Glob(t testing.TB, files fs.FS, pattern string) []string {
	t.Helper()
	names, _ := fs.Glob(files, pattern)
	if len(names) == 0 {
		t.Fatalf("no fixture matches %s", pattern)
	}
	return names
}

// All returns all records of the fixtures.
func All(t testing.TB) []Line {
	t.Helper()
	return load(t, Fixtures(t), "records/*.jsonl")
}

// Load reads the fixture records in dir. They are meant to seed a fuzzer, so dir should hold only a small subset of all fixtures.
func Load(t testing.TB, dir string) []Line {
	t.Helper()
	return load(t, os.DirFS(dir), "*.jsonl")
}

func load(t testing.TB, files fs.FS, pattern string) []Line {
	t.Helper()
	var lines []Line
	for _, name := range Glob(t, files, pattern) {
		b, err := fs.ReadFile(files, name)
		if err != nil {
			t.Fatal(err)
		}
		for raw := range bytes.Lines(b) {
			l := Line{Raw: bytes.TrimSpace(raw)}
			if err := json.Unmarshal(l.Raw, &l); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			lines = append(lines, l)
		}
	}
	if len(lines) == 0 {
		t.Fatalf("no fixtures in %s", pattern)
	}
	return lines
}

// TransactionLog reports whether the line's record belongs to __transaction_state. For a tombstone, the field Type does not show
// this, so the field Note decides.
func (l *Line) TransactionLog() bool {
	return strings.Contains(l.Type, "TransactionLog") || strings.HasPrefix(l.Note, "TransactionLogKey")
}

// Bytes returns the record and, for values, its key. nil stands for null.
func (l *Line) Bytes(t testing.TB) (record, key []byte) {
	return unhex(t, l.Hex), unhex(t, l.Key)
}

func unhex(t testing.TB, s *string) []byte {
	if s == nil {
		return nil
	}
	b, err := hex.DecodeString(*s)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// Outcomes, with the names that the fixtures use.
const (
	Decoded   = "decoded"
	Tombstone = "tombstone"
	Ignored   = "ignored"
	Exception = "exception"
)

// Want returns kcoord's expected result for the line: the outcome, the JSON, and the bytes after encoding.
//
// This is Kafka's own result, except where kcoord differs on purpose. The comment of package groupmeta must list the same differences.
func (l *Line) Want() (outcome string, wantJSON json.RawMessage, rewrite string) {
	outcome, wantJSON = l.Kafka.Outcome, l.JSON
	if l.Kafka.TransactionLogRead.Outcome == Ignored && strings.HasPrefix(l.Type, "UnknownTransactionLog") {
		return Ignored, nil, "" // Kafka's decoder fails for this record, but Kafka ignores the record when it loads the log
	}
	if len(l.JSONAsHighest) > 0 { // kcoord decodes an unknown, later version with the layout of the highest known version (KIP-915)
		outcome, wantJSON = Decoded, l.JSONAsHighest
	}
	if l.Note == "OffsetCommitKey v1 with OffsetCommitValue v5" { // also a later version, but the fixtures have no JSON for it
		outcome, wantJSON = Decoded, nil
	}
	if outcome != Decoded {
		return outcome, nil, ""
	}
	rewrite = *l.Hex
	if l.Kafka.Rewrite != "" {
		rewrite = l.Kafka.Rewrite
	}
	return outcome, wantJSON, rewrite
}

// SameJSON reports whether two JSON texts have the same content. Numbers must have the same digits.
func SameJSON(a, b []byte) bool {
	var v, w any
	for _, x := range []struct {
		text []byte
		into *any
	}{{a, &v}, {b, &w}} {
		d := json.NewDecoder(bytes.NewReader(x.text))
		d.UseNumber()
		if d.Decode(x.into) != nil {
			return false
		}
	}
	return reflect.DeepEqual(v, w)
}

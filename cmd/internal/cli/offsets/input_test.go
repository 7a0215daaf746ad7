package offsets

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

func TestLimitsOfPlans(t *testing.T) {
	for _, tc := range [][2]string{
		{"%TAG !e! long\n---\ngroup: !e!a b", "%TAG directive"},
		{"group: a %TAG b\nnext: c", `unknown key "next"`},
		{"group: &a [*a]", "contains itself"},
		{"group: " + strings.Repeat("[", 40) + strings.Repeat("]", 40), "32 levels"},
		{"group: [" + strings.Repeat("a,", 500_000), "limit of 500000 entries"},
		{strings.Repeat(strings.Repeat("#", 1<<20)+"\n", 16), "limit of 16 MiB"},
		{`{"group":"` + strings.Repeat("a", 4<<20), "limit of 1 MiB"},
		{`{"group":[` + strings.Repeat("[],", 500_001), "limit of 500000 entries"},
		{`{"group":[` + strings.Repeat(`"`+strings.Repeat("a", 1<<19)+`",`, 34), "16 MiB"},
	} {
		if _, err := parsePlan(strings.NewReader(tc[0])); !strings.Contains(fmt.Sprint(err), tc[1]) {
			t.Errorf("%.40q: the error is %v, not %s", tc[0], err, tc[1])
		}
	}
}

func TestLimitsOfCSV(t *testing.T) {
	for _, text := range []string{strings.Repeat(",", 16384), strings.Repeat("\r", 2_000_001)} {
		if _, _, err := parseCSV(strings.NewReader(text), nil); !strings.Contains(fmt.Sprint(err), "more than the limit") {
			t.Errorf("%.40q: the error is %v", text, err)
		}
	}
}

// endlessFile repeats a line, with its number in place of %d.
type endlessFile struct {
	line        string
	rest        string
	lines, size int
}

func (f *endlessFile) Read(p []byte) (int, error) {
	if f.size > 2*maxTextBytes {
		return 0, io.EOF // the reader has kept too much
	}
	if f.rest == "" {
		f.rest, f.lines = fmt.Sprintf(f.line, f.lines), f.lines+1
	}
	n := copy(p, f.rest)
	f.rest, f.size = f.rest[n:], f.size+n
	return n, nil
}

// TestEndlessFiles checks that the limits of kept text apply long before the limit of the file's size.
func TestEndlessFiles(t *testing.T) {
	long := strings.Repeat("x", 30_000)
	for _, tc := range [][3]string{
		{"g,t,0,1\n\"", "%d,t,0,1\n", "line 2 begins a row that is longer than the limit of 2 MiB"},
		{"", long + "%d,t,0,1\n", "limit of 64 MiB"},
		{`{"changes":[`, `{"topic":"t","partition":%d,"metadata":"` + long + `"},`, "limit of 64 MiB"},
	} {
		var err error
		if in := io.MultiReader(strings.NewReader(tc[0]), &endlessFile{line: tc[1]}); strings.HasPrefix(tc[0], "{") {
			_, err = parsePlan(in)
		} else {
			_, _, err = parseCSV(in, nil)
		}
		if !strings.Contains(fmt.Sprint(err), tc[2]) {
			t.Errorf("%.40q: the error is %v, not %s", tc[0]+tc[1], err, tc[2])
		}
	}
}

// Parsing two million changes takes up to a minute.
func TestTooManyChangesAreNotParsed(t *testing.T) {
	parsed := func(*yaml.Node) error { return errors.New("a change was parsed") }
	list := func(head, item string) *bufio.Reader {
		return bufio.NewReader(strings.NewReader(head + strings.Repeat(item, maxChanges+1)))
	}
	if _, err := newYAMLReader(list("changes:\n", "- {}\n"), parsed)(); !errors.Is(err, errTooManyChanges) {
		t.Errorf("YAML: the error is %v", err)
	}
	if _, err := newJSONReader(list(`{"changes":[`, "{},"), parsed)(); !errors.Is(err, errTooManyChanges) {
		t.Errorf("JSON: the error is %v", err)
	}
}

func TestFullQueueParsesItsOldestChunks(t *testing.T) {
	const count = maxQueuedBytes/chunkBytes + 10
	chunk, parsed := make([]byte, chunkBytes), 0
	rand.NewChaCha8([32]byte{}).Read(chunk) // it cannot be compressed
	q := chunkQueue{parse: func(got []byte, lines int) error {
		if lines != parsed || !bytes.Equal(got, chunk) {
			t.Errorf("chunk %d has other bytes, or comes in place of %d", lines, parsed)
		}
		parsed++
		return nil
	}}
	for i := range count {
		if err := q.push(chunk, i); err != nil || (i+1-parsed)*chunkBytes > maxQueuedBytes {
			t.Fatalf("%d of %d chunks are parsed: %v", parsed, i+1, err)
		}
	}
	if err := q.parseDownTo(0); err != nil || parsed != count {
		t.Errorf("%d of %d chunks are parsed: %v", parsed, count, err)
	}
}

// Allocations decide how long a large plan takes.
func TestJSONChangesNeedFewAllocations(t *testing.T) {
	const count, allowed = 1000, 14
	var b strings.Builder
	for i := range count {
		fmt.Fprintf(&b, `{"topic":"orders","partition":%d,"current":1000,"new":2000},`, i)
	}
	text := `{"group":"g","changes":[` + strings.TrimSuffix(b.String(), ",") + "]}"
	all := testing.AllocsPerRun(1, func() {
		if _, err := parsePlan(strings.NewReader(text)); err != nil {
			t.Error(err)
		}
	})
	if all > count*allowed {
		t.Errorf("a change takes %.0f allocations, want at most %d", all/count, allowed)
	}
}

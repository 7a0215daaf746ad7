package offsets

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/encoding/unicode"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

// saveAndRead returns a text as kcoord reads it from a file.
func saveAndRead(t *testing.T, text string) []byte {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var read []byte
	err := readText(path, "", planLimit, func(in io.Reader) (err error) {
		read, err = io.ReadAll(in)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return read
}

func utf16(text string) string {
	text, _ = unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)
	return text
}

const (
	yamlPlan = "---\ngroup: 007\nchanges:\n  - topic: 1.10\n    partition: 010\n    current: 5\n    new: 020\n    note: 😀\n    metadata:\n"
	jsonPlan = "{\"group\":\"007\",\n\t\"changes\":[{\"topic\":\"1.10\",\"partition\":10,\"current\":\"5\",\n\"new\":20,\"note\":\"\\ud83d\\ude00\"}]}\n"
)

func TestPlansAreReadAsWritten(t *testing.T) {
	want := &adminpb.OffsetsPlan{Group: "007", Changes: []*adminpb.OffsetChange{
		{Topic: "1.10", Partition: 10, Current: proto.Int64(5), New: proto.Int64(20), Note: "😀"},
	}}
	const inBraces = "{group: 007, changes: [{topic: 1.10, partition: 10, current: 5, new: 020, note: 😀}]}"
	withNull := strings.Replace(jsonPlan, `"new"`, `"leader_epoch":null,"new"`, 1)
	for _, plan := range []string{yamlPlan, jsonPlan, inBraces, withNull, "# a comment\n---\n" + yamlPlan + "---\n"} {
		for _, text := range []string{plan, "\ufeff" + plan, strings.ReplaceAll(plan, "\n", "\r\n"), utf16(plan)} {
			if got, err := parsePlan(bytes.NewReader(saveAndRead(t, text))); err != nil || !proto.Equal(got, want) {
				t.Errorf("%q is read as %v, %v", text, got, err)
			}
		}
	}
}

func TestChangesInheritNothing(t *testing.T) {
	const id = "AAAAAAAAAAAAAAAAAAAAAQ"
	got, err := parsePlan(strings.NewReader(`{"group":"g","changes":[{"topic":"u","partition":0,"current":null},
		{"topic":"t","partition":1,"current":2,"new":3,"leader_epoch":4,"metadata":"m","note":"n","topic_id":"` + id + `"},
		{"topic":"t","partition":2}]}`))
	want := &adminpb.OffsetsPlan{Group: "g", Changes: []*adminpb.OffsetChange{
		{Topic: "u"},
		{Topic: "t", Partition: 1, Current: proto.Int64(2), New: proto.Int64(3), LeaderEpoch: proto.Int32(4), Metadata: "m", Note: "n", TopicId: new(id)},
		{Topic: "t", Partition: 2},
	}}
	if err != nil || !proto.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestPlansAreRefused(t *testing.T) {
	inYAML := func(from, to string) string { return strings.Replace(yamlPlan, from, to, 1) }
	inJSON := func(from, to string) string { return strings.Replace(jsonPlan, from, to, 1) }
	for text, want := range map[string]string{
		"":                                  "it is empty",
		yamlPlan + yamlPlan:                 "line 11: a second plan",
		jsonPlan + jsonPlan:                 "line 4: a second plan",
		yamlPlan + yamlPlan[4:]:             "line 10: the key group appears twice",
		jsonPlan + "]":                      "invalid character",
		jsonPlan[:len(jsonPlan)-3]:          "unexpected EOF",
		jsonPlan[:len(jsonPlan)-2]:          "line 3: unexpected EOF",
		`{"a":` + strings.Repeat("[", 1000): "nested too deeply",
		inYAML(" 020", ""):                  "line 7: new is blank",
		inYAML("020", "null"):               `line 7: new is "null"`,
		inYAML("020", `""`):                 "new is blank",
		inJSON("20", "20 1"):                "line 3: invalid character",
		inJSON("}]", "},]"):                 "line 3: invalid character",
		inJSON("20", strings.Repeat("[", 40)+strings.Repeat("]", 40)): "line 3: the values are nested too deeply",
		inJSON("20", "null"):               `line 3: new is "null"`,
		inYAML(" 5", ""):                   "current is blank",
		inYAML("020", "20.0"):              "write a whole number",
		inJSON("20", "2e1"):                "write a whole number",
		inYAML("020", "0x14"):              "write a whole number",
		inYAML("020", "-1"):                "must not be negative",
		inYAML("010", "4294967296"):        "out of range",
		inYAML("note", "topic_id"):         `line 4: topic_id is "😀"`,
		inYAML("new", "offset"):            `line 7: unknown key "offset"`,
		inJSON(`"new"`, `"new":1,"new"`):   "the key new appears twice",
		inYAML("    partition: 010\n", ""): "line 4: partition is missing",
		inYAML(" 007", ""):                 "group is missing",
		inYAML("    new", "\tnew"):         "line 7 has a tab",
		inYAML("007", "[a]"):               "group must be text",

		yamlPlan + "  - {topic: '1.10', partition: 10, new: 1}": "line 10: 1.10-10 is already in line 4",
	} {
		if _, err := parsePlan(strings.NewReader(text)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%.200q: the error is %v, not %s", text, err, want)
		}
	}
}

func TestLongPlansAreStreamed(t *testing.T) {
	const count = 2500 // more than two chunks
	note := strings.Repeat("x", 1000)
	for _, format := range []struct {
		read             func(*bufio.Reader, func(*yaml.Node) error) func() (*yaml.Node, error)
		head, item, tail string
	}{
		{newYAMLReader, "state: Empty\nchanges:\n", "  - topic: t\n    partition: %d\n# - a comment\n    note: %s\n", "group: g\n"},
		{newYAMLReader, "group: g\r\nchanges: # all\r\n", "-\r\n  topic: t\r\n  partition: %d\r\n  note: %s\r\n", ""},
		{newJSONReader, "{\"group\":\"g\",\n\"changes\":[\n", "{\"topic\":\"t\",\n\"partition\":%d,\n\n\"note\":%q},\n", `{"topic":"u","partition":0}]}`},
	} {
		var b strings.Builder
		for i := range count {
			fmt.Fprintf(&b, format.item, i, note)
		}
		text, streamed := format.head+b.String()+format.tail, 0
		if _, err := format.read(bufio.NewReader(strings.NewReader(text)), func(*yaml.Node) error { streamed++; return nil })(); err != nil || streamed < count/2 {
			t.Errorf("%q: %d changes were streamed: %v", format.item, streamed, err)
		}
		plan, err := parsePlan(strings.NewReader(text))
		if err != nil || plan.GetGroup() != "g" || len(plan.GetChanges()) < count {
			t.Fatalf("%q: %d changes, %v", format.item, len(plan.GetChanges()), err)
		}
		for i, c := range plan.GetChanges()[:count] {
			if c.GetPartition() != int32(i) || c.GetNote() != note {
				t.Fatalf("%q: change %d is %v", format.item, i, c)
			}
		}
		for _, wrong := range []string{"1500", "2499"} { // in a chunk, and in the rest
			line := 1 + strings.Count(text[:strings.Index(text, wrong)], "\n")
			if _, err := parsePlan(strings.NewReader(strings.Replace(text, wrong, "1.5", 1))); err == nil || !strings.HasPrefix(err.Error(), fmt.Sprintf("line %d: partition", line)) {
				t.Errorf("%q: the error is %v, not in line %d", format.item, err, line)
			}
		}
	}
}

package cli

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

var dataMessages = []proto.Message{
	&adminpb.DescribeGroupsResponse{},
	&adminpb.DescribeGroupsResponse{Groups: []*adminpb.DescribedGroup{{
		Group: "123", State: `<"\>`, Generation: -1,
		Members: []*adminpb.Member{{MemberId: "null", RawAssignment: []byte{0, 255}, Assignment: []*adminpb.TopicPartitions{{Partitions: []int32{1, 2}}}}},
		Offsets: []*adminpb.PartitionOffset{{Topic: "a\nb\x1b[31m\u009b\u202e日", Offset: 1<<53 + 1, Lag: proto.Int64(0)}, {}},
	}}},
	&adminpb.DescribeVersionsResponse{Features: map[string]int32{"b": 1, "a": 2}, Rewrite: &adminpb.Rewrite{UnderWay: true, Lost: map[string]int64{"x": 1 << 40}}},
	&adminpb.ListGroupsResponse{Groups: slices.Repeat([]*adminpb.ListedGroup{{Group: strings.Repeat("日", 10_000)}}, 4)}, // needs several writes
	&adminpb.PlanOffsetsRequest{Target: &adminpb.PlanOffsetsRequest_Offset{Offset: 5}},
}

// TestJSONEqualsProtojson checks that the output for programs has the same fields as that of protojson, and that no
// value is lost.
func TestJSONEqualsProtojson(t *testing.T) {
	for _, m := range dataMessages {
		var out strings.Builder
		if err := WriteData(&out, "json", messageNode(m.ProtoReflect())); err != nil {
			t.Fatal(err)
		}
		var streamed strings.Builder
		if err := writeMessage(&streamed, m.ProtoReflect()); err != nil || streamed.String() != out.String() {
			t.Errorf("%v: without a tree, the output is\n%s, not\n%s", err, streamed.String(), out.String())
		}
		read := m.ProtoReflect().New().Interface()
		if err := protojson.Unmarshal([]byte(out.String()), read); err != nil || !proto.Equal(m, read) {
			t.Errorf("%v: %s is read as %v", err, out.String(), read)
		}
		standard, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		if got, want := keys(t, out.String()), keys(t, string(standard)); got != want {
			t.Errorf("the fields are\n%s, not\n%s", got, want)
		}
	}
}

// keys returns the keys of all objects in a JSON text, in their order.
func keys(t *testing.T, text string) string {
	t.Helper()
	var v any
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	var collect func(any) any
	collect = func(v any) any {
		switch v := v.(type) {
		case map[string]any:
			for k := range v {
				v[k] = collect(v[k])
			}
			return v
		case []any:
			for i := range v {
				v[i] = collect(v[i])
			}
			return v
		}
		return "value"
	}
	out, _ := json.Marshal(collect(v))
	return string(out)
}

// TestYAMLEqualsJSON checks that a program reads the same values from both formats.
func TestYAMLEqualsJSON(t *testing.T) {
	for _, m := range dataMessages {
		var texts [2]string
		for i, format := range []string{"json", "yaml"} {
			var out strings.Builder
			if err := WriteData(&out, format, messageNode(m.ProtoReflect())); err != nil {
				t.Fatal(err)
			}
			var v any
			if err := yaml.Unmarshal([]byte(out.String()), &v); err != nil {
				t.Fatalf("%v:\n%s", err, out.String())
			}
			text, err := json.Marshal(v)
			if err != nil {
				t.Fatal(err)
			}
			texts[i] = string(text)
			if strings.ContainsAny(out.String(), "\x1b\u009b\u202e") {
				t.Errorf("control characters are not escaped: %q", out.String())
			}
		}
		if texts[0] != texts[1] {
			t.Errorf("JSON:\n%s\nYAML:\n%s", texts[0], texts[1])
		}
	}
}

func TestYAMLInParts(t *testing.T) {
	long := &adminpb.OffsetsPlan{Group: "g", Reason: new("undo"), Changes: slices.Repeat([]*adminpb.OffsetChange{{Topic: "t", Note: "a\n\n"}}, 1001)}
	for _, m := range append(slices.Clone(dataMessages), long, &adminpb.DescribeNodeRequest{}) {
		var whole, inParts strings.Builder
		if err := WriteData(&whole, "yaml", messageNode(m.ProtoReflect())); err != nil {
			t.Fatal(err)
		}
		if err := writeYAML(&inParts, m.ProtoReflect()); err != nil || inParts.String() != whole.String() {
			t.Errorf("%v: in parts, the output is\n%.500s, not\n%.500s", err, &inParts, &whole)
		}
	}
}

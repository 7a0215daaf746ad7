package cli

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"io"
	"os"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/kcoord/kcoord/cmd/internal/yamltext"
	"github.com/kcoord/kcoord/internal/table"
)

// IsData reports whether the output is for programs: JSON or YAML.
func (a *AdminFlags) IsData() bool { return a.Output == "json" || a.Output == "yaml" }

// PrintData prints a message as a line of JSON or as a YAML document.
func (a *AdminFlags) PrintData(m proto.Message) error {
	if a.Output == "yaml" {
		return WriteData(os.Stdout, a.Output, messageNode(m.ProtoReflect()))
	}
	return writeMessage(os.Stdout, m.ProtoReflect())
}

func WriteData(w io.Writer, format string, n *yaml.Node) error {
	var b bytes.Buffer
	if format == "yaml" {
		b.WriteString("---\n")
		e := yaml.NewEncoder(&b)
		e.SetIndent(2)
		if err := e.Encode(n); err != nil {
			return err
		}
	} else {
		writeJSON(&b, n)
		b.WriteByte('\n')
	}
	_, err := table.JSON(w).Write(b.Bytes())
	return err
}

// messageNode converts a message to a tree that keeps the order of the fields. Like protojson, it includes fields with
// zero values, but it represents 64-bit numbers as numbers.
func messageNode(m protoreflect.Message) *yaml.Node {
	n := &yaml.Node{Kind: yaml.MappingNode}
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		if isOmitted(f, m) {
			continue
		}
		n.Content = append(n.Content, yamltext.Node(string(f.Name())), fieldNode(f, m))
	}
	return n
}

// isOmitted reports whether a field of a oneof is not set. Optional fields belong to a oneof, too.
func isOmitted(f protoreflect.FieldDescriptor, m protoreflect.Message) bool {
	return f.ContainingOneof() != nil && !m.Has(f)
}

func fieldNode(f protoreflect.FieldDescriptor, m protoreflect.Message) *yaml.Node {
	v := m.Get(f)
	switch {
	case f.IsList():
		n := &yaml.Node{Kind: yaml.SequenceNode}
		for i := range v.List().Len() {
			n.Content = append(n.Content, valueNode(f, v.List().Get(i)))
		}
		return n
	case f.IsMap():
		n := &yaml.Node{Kind: yaml.MappingNode}
		var keys []protoreflect.MapKey
		v.Map().Range(func(k protoreflect.MapKey, _ protoreflect.Value) bool {
			keys = append(keys, k)
			return true
		})
		slices.SortFunc(keys, func(a, b protoreflect.MapKey) int { return cmp.Compare(a.String(), b.String()) })
		for _, k := range keys {
			n.Content = append(n.Content, yamltext.Node(k.String()), valueNode(f.MapValue(), v.Map().Get(k)))
		}
		return n
	case f.Message() != nil && !m.Has(f):
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Value: "null"}
	}
	return valueNode(f, v)
}

func valueNode(f protoreflect.FieldDescriptor, v protoreflect.Value) *yaml.Node {
	switch f.Kind() {
	case protoreflect.MessageKind:
		return messageNode(v.Message())
	case protoreflect.StringKind:
		return yamltext.Node(v.String())
	case protoreflect.BytesKind:
		return yamltext.Node(base64.StdEncoding.EncodeToString(v.Bytes()))
	case protoreflect.BoolKind:
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!bool", Value: strconv.FormatBool(v.Bool())}
	}
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!int", Value: v.String()}
}

// writeJSON writes a tree as JSON in one line.
func writeJSON(b *bytes.Buffer, n *yaml.Node) {
	switch {
	case n.Kind == yaml.MappingNode:
		b.WriteByte('{')
		for i := 0; i < len(n.Content); i += 2 {
			if i > 0 {
				b.WriteByte(',')
			}
			writeJSON(b, n.Content[i])
			b.WriteByte(':')
			writeJSON(b, n.Content[i+1])
		}
		b.WriteByte('}')
	case n.Kind == yaml.SequenceNode:
		b.WriteByte('[')
		for i, element := range n.Content {
			if i > 0 {
				b.WriteByte(',')
			}
			writeJSON(b, element)
		}
		b.WriteByte(']')
	case n.Tag == "!!str":
		writeString(b, n.Value)
	default:
		b.WriteString(n.Value)
	}
}

// PrintResult prints a struct as JSON or YAML, or else the text for users.
func PrintResult(w io.Writer, output string, data any, text string) error {
	if a := (AdminFlags{Output: output}); !a.IsData() {
		_, err := io.WriteString(w, text)
		return err
	}
	var n yaml.Node
	if err := n.Encode(data); err != nil {
		return err
	}
	return WriteData(w, output, &n)
}

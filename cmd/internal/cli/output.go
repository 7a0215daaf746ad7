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

	"github.com/kcoord/kcoord/internal/text/table"
	"github.com/kcoord/kcoord/internal/text/yamltext"
)

// IsData reports whether the output is for programs: JSON or YAML.
func (a *AdminFlags) IsData() bool { return a.Output == "json" || a.Output == "yaml" }

// PrintData prints a message as a line of JSON or as a YAML document.
func (a *AdminFlags) PrintData(m proto.Message) error {
	if a.Output == "yaml" {
		return writeYAML(os.Stdout, m.ProtoReflect())
	}
	return writeMessage(os.Stdout, m.ProtoReflect())
}

// writeYAML writes a message as YAML. The output is the same as from converting the message with messageNode and passing the tree
// to WriteData. But writeYAML encodes long lists in parts, because their whole tree would take gigabytes.
func writeYAML(w io.Writer, m protoreflect.Message) error {
	const part = 500
	header := 0 // how many leading lines write drops: the document's start, and also the key if a list continues
	write := func(f protoreflect.FieldDescriptor, value *yaml.Node) error {
		var b bytes.Buffer
		if err := WriteData(&b, "yaml", &yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{yamltext.Node(string(f.Name())), value}}); err != nil {
			return err
		}
		_, err := w.Write(bytes.SplitAfterN(b.Bytes(), []byte("\n"), header+1)[header])
		return err
	}
	for i := range m.Descriptor().Fields().Len() {
		f := m.Descriptor().Fields().Get(i)
		switch {
		case isOmitted(f, m):
			continue
		case f.IsList() && m.Has(f):
			list := m.Get(f).List()
			for from := 0; from < list.Len(); from, header = from+part, 2 {
				if err := write(f, listNode(f, list, from, min(from+part, list.Len()))); err != nil {
					return err
				}
			}
		default:
			if err := write(f, fieldNode(f, m)); err != nil {
				return err
			}
		}
		header = 1
	}
	if header == 0 {
		return WriteData(w, "yaml", messageNode(m))
	}
	return nil
}

func listNode(f protoreflect.FieldDescriptor, list protoreflect.List, from, to int) *yaml.Node {
	n := &yaml.Node{Kind: yaml.SequenceNode}
	for i := from; i < to; i++ {
		n.Content = append(n.Content, valueNode(f, list.Get(i)))
	}
	return n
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

// isOmitted reports whether a field belongs to a oneof and is not set. Protobuf treats an optional field as part of a oneof, too.
func isOmitted(f protoreflect.FieldDescriptor, m protoreflect.Message) bool {
	return f.ContainingOneof() != nil && !m.Has(f)
}

func fieldNode(f protoreflect.FieldDescriptor, m protoreflect.Message) *yaml.Node {
	v := m.Get(f)
	switch {
	case f.IsList():
		return listNode(f, v.List(), 0, v.List().Len())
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
			writeString(b, n.Content[i].Value) // a JSON key must be a string, even if it is a number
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

// PrintResult encodes and prints the argument data if the output format is JSON or YAML. For any other format, it prints the
// argument text.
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

// OutputFlag is the flag --output of a command that does not call the admin API.
type OutputFlag struct {
	Output string `short:"o" enum:"table,wide,json,yaml" default:"table" help:"Output format: table (as wide as the terminal), wide, json or yaml."`
}

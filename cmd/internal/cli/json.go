package cli

import (
	"bytes"
	"encoding/json"
	"io"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/kcoord/kcoord/internal/text/table"
)

// messageWriter writes a message as JSON. The output is the same as from converting the message with messageNode and passing the
// tree to writeJSON. But messageWriter builds no tree, which would take gigabytes for a million groups.
type messageWriter struct {
	w   io.Writer
	b   bytes.Buffer
	err error
}

// writeMessage writes a message as JSON in one line.
func writeMessage(w io.Writer, m protoreflect.Message) error {
	mw := messageWriter{w: table.JSON(w)}
	mw.message(m)
	mw.b.WriteByte('\n')
	mw.flush()
	return mw.err
}

func (w *messageWriter) flush() {
	if w.err == nil {
		_, w.err = w.w.Write(w.b.Bytes())
	}
	w.b.Reset()
}

func (w *messageWriter) message(m protoreflect.Message) {
	w.b.WriteByte('{')
	fields, comma := m.Descriptor().Fields(), ""
	for i := range fields.Len() {
		f := fields.Get(i)
		if isOmitted(f, m) {
			continue
		}
		w.b.WriteString(comma)
		comma = ","
		writeString(&w.b, string(f.Name()))
		w.b.WriteByte(':')
		switch {
		case f.IsList():
			w.list(f, m.Get(f).List())
		case f.Message() != nil:
			writeJSON(&w.b, fieldNode(f, m))
		default:
			w.value(f, m.Get(f))
		}
	}
	w.b.WriteByte('}')
}

func (w *messageWriter) list(f protoreflect.FieldDescriptor, list protoreflect.List) {
	w.b.WriteByte('[')
	for i := range list.Len() {
		if i > 0 {
			w.b.WriteByte(',')
		}
		w.value(f, list.Get(i))
		if w.b.Len() > 64<<10 {
			w.flush()
		}
	}
	w.b.WriteByte(']')
}

func (w *messageWriter) value(f protoreflect.FieldDescriptor, v protoreflect.Value) {
	switch f.Kind() {
	case protoreflect.MessageKind:
		w.message(v.Message())
	case protoreflect.StringKind:
		writeString(&w.b, v.String())
	case protoreflect.Int32Kind, protoreflect.Int64Kind:
		w.b.Write(strconv.AppendInt(w.b.AvailableBuffer(), v.Int(), 10))
	default:
		writeJSON(&w.b, valueNode(f, v))
	}
}

// writeString writes a JSON string.
func writeString(b *bytes.Buffer, s string) {
	if !strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r > '~' || r == '"' || r == '\\' }) {
		b.WriteByte('"')
		b.WriteString(s)
		b.WriteByte('"')
		return
	}
	e := json.NewEncoder(b)
	e.SetEscapeHTML(false)
	_ = e.Encode(s) // a string can always be encoded
	b.Truncate(b.Len() - len("\n"))
}

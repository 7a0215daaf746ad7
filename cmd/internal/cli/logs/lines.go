package logs

import (
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"strconv"
	"unicode/utf8"

	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/logdir"
	"github.com/kcoord/kcoord/internal/codec/recordbin"
	"github.com/kcoord/kcoord/storage"
	"github.com/kcoord/kcoord/storage/recordbatch"
)

// lines formats batches and records, as JSON or as text with fields of the form name=value.
type lines struct {
	out    []byte
	isJSON bool

	file       string
	position   int64
	prefix     []byte // the cached start of each JSON line about one batch; the fields file and position identify that batch
	prefixSize int    // the length of the part of prefix that names the file
	millis     int64
	time       []byte // the timestamp in the field millis, formatted as text
}

// field begins a field that is not the first of its line.
func (l *lines) field(name string) []byte {
	if l.isJSON {
		return append(append(append(l.out, ',', '"'), name...), '"', ':')
	}
	return append(append(append(l.out, ' '), name...), '=')
}

func (l *lines) number(name string, n int64) { l.out = strconv.AppendInt(l.field(name), n, 10) }
func (l *lines) boolean(name string, b bool) { l.out = strconv.AppendBool(l.field(name), b) }
func (l *lines) text(name, s string)         { l.out = recordbin.AppendJSONString(l.field(name), s) }

// word appends a text that needs no escapes.
func (l *lines) word(name, s string) {
	l.out = l.field(name)
	if l.isJSON {
		l.out = append(append(append(l.out, '"'), s...), '"')
	} else {
		l.out = append(l.out, s...)
	}
}

// bytes appends a key or value that was not decoded. It uses plain text if mayBeText is set and the bytes are valid UTF-8, and
// base64 otherwise.
func (l *lines) bytes(name string, b []byte, mayBeText bool) {
	switch {
	case b == nil:
		l.out = append(l.field(name), "null"...)
	case mayBeText && utf8.Valid(b):
		l.text(name, string(b))
	default:
		l.word(name+"_base64", base64.StdEncoding.EncodeToString(b))
	}
}

// begin starts a line about a batch or one of its records.
func (l *lines) begin(b *logdir.Batch) {
	if b.File != l.file {
		l.file, l.prefix = b.File, recordbin.AppendJSONString([]byte(`{"file":`), b.File)
		l.prefixSize, l.position = len(l.prefix), -1
		if !l.isJSON {
			l.out = append(recordbin.AppendJSONString(append(l.out, "file "...), b.File), '\n')
		}
	}
	if l.isJSON {
		if b.Position != l.position {
			l.position, l.prefix = b.Position, strconv.AppendInt(append(l.prefix[:l.prefixSize], `,"position":`...), b.Position, 10)
		}
		l.out = append(l.out, l.prefix...)
	}
}

func (l *lines) end() {
	if l.isJSON {
		l.out = append(l.out, '}')
	}
	l.out = append(l.out, '\n')
}

// extent is the first offset of a batch, and the number of its records.
type extent struct{ first, count int64 }

func extentOf(b *logdir.Batch) extent {
	e := extent{b.BaseOffset, int64(b.Count)}
	if b.Frame().Magic < 2 { // formats 0 and 1 store neither a first offset nor a count
		for r := range b.All {
			if e.count++; e.count == 1 {
				e.first = r.Offset
			}
		}
	}
	return e
}

func (l *lines) batch(b *logdir.Batch, e extent) {
	l.begin(b)
	if l.isJSON {
		l.boolean("batch", true)
	} else {
		l.out = append(l.out, "batch"...)
		l.number("position", b.Position)
	}
	f := b.Frame()
	l.number("size", int64(f.Size))
	l.number("magic", int64(f.Magic))
	l.word("compression", f.Codec)
	l.number("crc", int64(f.Checksum))
	l.number("base_offset", e.first)
	l.number("last_offset", b.Next-1)
	l.number("count", e.count)
	l.number("max_timestamp", f.Timestamp)
	l.boolean("log_append_time", f.IsLogAppendTime)
	if f.Magic == 2 {
		l.number("leader_epoch", int64(b.LeaderEpoch))
		l.number("producer_id", b.ProducerID)
		l.number("producer_epoch", int64(b.ProducerEpoch))
		l.number("base_sequence", int64(b.BaseSequence))
		l.boolean("transactional", b.Attributes&recordbatch.Transactional != 0)
		l.boolean("control", b.Attributes&recordbatch.Control != 0)
	}
	if b.Attributes&recordbatch.DeleteHorizon != 0 {
		l.number("delete_horizon", b.BaseTimestamp)
	}
	l.end()
}

func (l *lines) record(b *logdir.Batch, r *recordbatch.Record, d *decoded) {
	l.begin(b)
	if l.isJSON {
		l.number("offset", r.Offset)
		l.out = append(l.field("timestamp"), l.formatTime(r.Timestamp)...)
	} else {
		l.out = append(append(strconv.AppendInt(l.out, r.Offset, 10), ' '), l.formatTime(r.Timestamp)...)
	}
	switch name, id := d.typeName(); {
	case d.txn.Kind.Control():
		l.word("marker", map[storage.TxnKind]string{storage.Commit: "COMMIT", storage.Abort: "ABORT"}[d.txn.Kind])
		l.number("coordinator_epoch", int64(storage.CoordinatorEpoch(r.Value)))
	case name == "":
		if d.isControl {
			l.boolean("control", true)
		}
		l.bytes("key", r.Key, d.problem == nil && !d.isControl)
		l.bytes("value", r.Value, d.problem == nil && !d.isControl)
	default:
		l.word("type", name)
		if l.isJSON {
			l.number("key_type", int64(id))
		}
		l.out = d.appendKey(l.field("key"))
		if d.hasValue() {
			l.number("version", int64(d.version))
			l.out = d.appendValue(l.field("value"))
		} else {
			l.bytes("value", r.Value, false)
		}
	}
	if b.Attributes&recordbatch.Transactional != 0 {
		l.number("producer_id", b.ProducerID)
		l.number("producer_epoch", int64(b.ProducerEpoch))
	}
	if count, _ := binary.Varint(r.Headers); count > 0 {
		l.headers(r.Headers)
	}
	if d.problem != nil {
		l.text("problem", d.problem.Error())
	}
	l.end()
}

func (l *lines) formatTime(millis int64) []byte {
	switch isKnown := l.time != nil; {
	case isKnown && millis == l.millis:
	case l.isJSON:
		l.time = strconv.AppendInt(l.time[:0], millis, 10)
	case millis < 0:
		l.time = append(l.time[:0], '-')
	case isKnown && l.millis >= 0 && millis/1000 == l.millis/1000: // same second: replace only the milliseconds before the final Z
		n := millis % 1000
		l.time = append(l.time[:len(l.time)-4], byte('0'+n/100), byte('0'+n/10%10), byte('0'+n%10), 'Z')
	default:
		l.time = append(l.time[:0], cli.FormatTime(millis)...)
	}
	l.millis = millis
	return l.time
}

// headers appends the headers of a record. Package recordbatch has checked their lengths.
func (l *lines) headers(stored []byte) {
	next := func() []byte {
		size, n := binary.Varint(stored)
		stored = stored[n:]
		if size < 0 {
			return nil
		}
		field := stored[:size]
		stored = stored[size:]
		return field
	}
	_, n := binary.Varint(stored)
	stored = stored[n:]
	list := lines{out: l.field("headers"), isJSON: true}
	for separator := '['; len(stored) > 0; separator = ',' {
		list.out = recordbin.AppendJSONString(fmt.Appendf(list.out, `%c{"key":`, separator), string(next()))
		list.bytes("value", next(), true)
		list.out = append(list.out, '}')
	}
	l.out = append(list.out, ']')
}

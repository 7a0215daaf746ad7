package recordbatch

// maxWrapped limits the uncompressed size of the messages in one wrapper, unless a single message is larger. It bounds
// the memory for batches of tiny records, which are several times as large in the old formats.
const maxWrapped = 1 << 20

// Down holds the options of DownConvert.
type Down struct {
	// Magic is the newest format that the client reads: 0 or 1.
	Magic int8
	// From is the first offset to convert. Earlier records are dropped.
	From int64
	// MaxBytes stops the conversion once it has appended this many bytes and at least one message. The last message may
	// exceed the limit; see Cut.
	MaxBytes int
	// MaxPlain limits the size of one decompressed batch.
	MaxPlain int
}

// DownConvert appends a message set with the records of a Fetch response, which may have any format. It drops headers, control
// batches and a truncated last batch. It keeps the codec, except that zstd becomes uncompressed. It splits large compressed
// batches, so a message exceeds o.MaxBytes only if a single record does. It is safe for concurrent use.
//
// The result next is the offset after the last batch that was read completely, and at least o.From. If all records were dropped,
// the caller can fetch again from next. After an error, out has the messages of the batches before the bad one.
func DownConvert(dst, records []byte, o Down) (out []byte, next int64, err error) {
	c := converters.Get().(*converter)
	defer c.release()
	return c.down(dst, records, o)
}

func (c *converter) down(dst, records []byte, o Down) (out []byte, next int64, err error) {
	c.reset(records, o.MaxPlain)
	w := setWriter{converter: c, Down: o, out: dst, start: len(dst)}
	next = o.From
	for !w.full() && c.in.next() {
		if c.in.attributes&Control == 0 && c.in.nextOffset > o.From {
			before := len(w.out)
			complete := w.writeBatch()
			if c.in.err != nil {
				return w.out[:before], next, c.in.err
			}
			if !complete {
				break
			}
		}
		next = max(next, c.in.nextOffset)
	}
	return w.out, next, c.in.err
}

// setWriter writes the message set of one DownConvert call.
type setWriter struct {
	*converter
	Down
	out   []byte
	start int // the position in out at which the message set begins

	wrapper message // the message that will wrap the pending messages once they are compressed
	base    int64   // the offset to which the offsets of the pending messages are relative
}

func (w *setWriter) full() bool { return len(w.out)-w.start >= max(w.MaxBytes, 1) }

// writeBatch converts the current batch. It returns false if the output reached MaxBytes before the batch's last record.
func (w *setWriter) writeBatch() bool {
	m := message{magic: min(w.Magic, w.in.magic)}
	if m.magic == 1 {
		m.attributes = w.in.attributes & LogAppendTime
	}
	wrap := w.in.codec() != codecNone && w.in.codec() != codecZstd
	for r := range w.in.records {
		if r.Offset < w.From {
			continue
		}
		m.offset, m.timestamp, m.key, m.value = r.Offset, r.Timestamp, r.Key, r.Value
		if len(w.pending)+m.size() > min(w.MaxBytes, maxWrapped) {
			w.flush()
		}
		switch {
		case w.full():
			return false
		case wrap:
			w.addPending(m)
		default:
			w.out = m.appendTo(w.out)
		}
	}
	w.flush()
	return true
}

func (w *setWriter) addPending(m message) {
	if len(w.pending) == 0 {
		w.wrapper = message{magic: m.magic, attributes: m.attributes | w.in.codec(), timestamp: m.timestamp}
		w.base = 0
		if m.magic == 1 {
			w.base = m.offset
		}
	}
	w.wrapper.offset, w.wrapper.timestamp = m.offset, max(w.wrapper.timestamp, m.timestamp)
	m.offset -= w.base
	w.pending = m.appendTo(w.pending)
}

// flush compresses the pending messages into one wrapper message, and writes that. If the wrapper would exceed MaxBytes but the
// uncompressed messages fit, flush writes them uncompressed.
func (w *setWriter) flush() {
	if len(w.pending) == 0 {
		return
	}
	w.compressed = w.codecs.compress(w.compressed[:0], w.pending, w.in.codec(), w.wrapper.magic)
	w.wrapper.value = w.compressed
	if w.wrapper.size() > w.MaxBytes && len(w.pending) <= w.MaxBytes {
		shiftOffsets(w.pending, w.base)
		w.out = append(w.out, w.pending...)
	} else {
		w.out = w.wrapper.appendTo(w.out)
	}
	w.pending = w.pending[:0]
}

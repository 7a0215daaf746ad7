package logdir

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
)

// readAhead is the minimum size of a read from the file. This much data stays in the processor's cache while its batches are
// decoded.
const readAhead = 256 << 10

// window holds a part of a file in memory. After an error it returns no bytes, so callers check err once.
type window struct {
	ctx    context.Context
	file   *os.File
	size   int64
	start  int64 // the position of data in the file
	data   []byte
	err    error
	onRead func(bytes int64)
}

// at returns n bytes, or fewer at the end of the file. They are valid until the next call.
func (w *window) at(position, n int64) []byte {
	n = min(n, w.size-position)
	if w.err == nil && (position < w.start || position+n > w.start+int64(len(w.data))) {
		w.load(position, min(max(n, readAhead), w.size-position))
	}
	if w.err != nil {
		return nil
	}
	return w.data[position-w.start:][:n]
}

func (w *window) load(position, n int64) {
	if w.onRead != nil {
		w.onRead(position + n - w.start - int64(len(w.data)))
	}
	if int64(cap(w.data)) < n {
		w.data = make([]byte, n)
	}
	w.start, w.data = position, w.data[:n]
	_, _ = w.ReadAt(w.data, position)
}

// ReadAt reads directly from the file, and does not change the part that the window holds in memory. It stores an error in w.err.
func (w *window) ReadAt(p []byte, position int64) (int, error) {
	if w.err = cmp.Or(w.err, context.Cause(w.ctx)); w.err != nil {
		return 0, w.err
	}
	read, err := w.file.ReadAt(p, position)
	if pe, ok := errors.AsType[*fs.PathError](err); ok {
		w.err = fmt.Errorf("%s: byte %d: %w: copy the file with a tool for failing disks", w.file.Name(), position+int64(read), pe.Err)
	} else if errors.Is(err, io.EOF) {
		w.err = fmt.Errorf("%s has become shorter while it was read: stop the broker, or read a copy", w.file.Name())
	}
	return read, w.err
}

// dataEnd returns the position after the last byte that is not zero.
func (w *window) dataEnd() int64 {
	for end := w.size; end > 0 && w.err == nil; {
		start := max(end-readAhead, 0)
		if data := bytes.TrimRight(w.at(start, end-start), "\x00"); len(data) > 0 {
			return start + int64(len(data))
		}
		end = start
	}
	return 0
}

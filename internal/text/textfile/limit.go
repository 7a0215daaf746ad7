package textfile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
)

// Limit bounds a kind of input. A field that is zero sets no bound. docs/reference/limits.md lists the limits.
type Limit struct {
	Bytes     int64 // a multiple of 1 MiB
	LineBytes int   // a multiple of 1 MiB
	Lines     int
}

// The limits of the files that kcoord reads whole.
var (
	// Settings is the limit for settings files. It leaves room for several copies of the certificates of all public authorities.
	Settings = Limit{Bytes: 4 << 20, Lines: 200_000}
	// Keys is for key stores, trust stores, keytabs and ticket caches.
	Keys = Limit{Bytes: 16 << 20}
)

// LimitError says which limit an input exceeds.
type LimitError string

func (e LimitError) Error() string {
	return string(e) + " (see https://github.com/kcoord/kcoord/blob/main/docs/reference/limits.md)"
}

// Exceeded returns a LimitError with a formatted text.
func Exceeded(format string, args ...any) error { return LimitError(fmt.Sprintf(format, args...)) }

// pipes maps the path of each pipe to the content that ReadFile last read from it.
var pipes sync.Map

// ReadFile is like os.ReadFile, but it fails as soon as the file exceeds the limit. A pipe such as <(...) can be read only once,
// so if a second read finds it empty, ReadFile returns the content of the first read. Otherwise a reload would drop all settings
// from the pipe.
func (l Limit) ReadFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	content, err := io.ReadAll(l.Reader(file))
	if err != nil {
		return nil, withPath(path, err)
	}
	if info, err := file.Stat(); err == nil && info.Mode()&fs.ModeNamedPipe != 0 {
		if earlier, ok := pipes.Load(path); ok && len(content) == 0 {
			return []byte(earlier.(string)), nil
		}
		pipes.Store(path, string(content))
	}
	return content, nil
}

func withPath(path string, err error) error {
	if IsExceeded(err) {
		return &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return err
}

// IsExceeded reports whether an error is or wraps a LimitError.
func IsExceeded(err error) bool { return errors.As(err, new(LimitError)) }

// Reader returns a reader that fails with a LimitError as soon as its input exceeds the limit. It refuses a regular file
// that is too large without reading it.
func (l Limit) Reader(in io.Reader) io.Reader {
	r := &limitedReader{in: in, limit: l}
	if file, ok := in.(*os.File); ok {
		if info, err := file.Stat(); err == nil && info.Mode().IsRegular() {
			r.err = l.check(info.Size(), 0, 0)
		}
	}
	return r
}

func (l Limit) check(size int64, lines, lineBytes int) error {
	switch {
	case l.Bytes > 0 && size > l.Bytes:
		return Exceeded("the file is larger than the limit of %d MiB", l.Bytes>>20)
	case l.Lines > 0 && lines > l.Lines:
		return Exceeded("the file has more than the limit of %d lines", l.Lines)
	case l.LineBytes > 0 && lineBytes > l.LineBytes:
		return Exceeded("line %d is longer than the limit of %d MiB", lines, l.LineBytes>>20)
	}
	return nil
}

type limitedReader struct {
	in        io.Reader
	limit     Limit
	size      int64
	lines     int // the number of complete lines so far
	lineBytes int // the length of the current line so far
	err       error
}

func (r *limitedReader) Read(p []byte) (int, error) {
	if r.err != nil {
		return 0, r.err
	}
	n, err := r.in.Read(p)
	r.size += int64(n)
	for part := range bytes.Lines(p[:n]) {
		r.lineBytes += len(part)
		if r.err = r.limit.check(r.size, r.lines+1, r.lineBytes); r.err != nil {
			return 0, r.err
		}
		if part[len(part)-1] == '\n' {
			r.lines, r.lineBytes = r.lines+1, 0
		}
	}
	return n, err
}

package offsets

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strconv"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/textfile"
)

// These limits leave room for a million partitions with long names. docs/reference/limits.md lists the main ones.
var (
	planLimit = textfile.Limit{Bytes: 512 << 20, Lines: 10 * maxChanges} // limits bytes as well as lines, because a plan in JSON is one line
	csvLimit  = textfile.Limit{Bytes: 512 << 20}
	rowLimit  = textfile.Limit{Lines: 2_000_000} // limits the lines of a CSV file, after CR line ends are converted to LF
)

const (
	maxChanges = 2_000_000
	// readingMemory is Go's soft memory limit while a file is read, and maxTextBytes limits the text that stays in memory. With
	// these limits, a command refuses an oversized file before it runs out of memory, even if it shares a pod of 1 GiB with the
	// server.
	readingMemory = 640 << 20
	maxTextBytes  = 64 << 20
	maxRowBytes   = 2 << 20
	maxCells      = 20_000_000
	maxColumns    = 16384 // as in a spreadsheet
	// maxTreeBytes and maxTreeEntries limit the part of a plan that is parsed at once. That is a chunk of changes, or
	// everything outside the changes. A YAML list in brackets cannot be cut into chunks, so it must fit as a whole.
	maxTreeBytes, maxTreeEntries = 16 << 20, 500_000
	maxJSONValueBytes            = 1 << 20
	maxQueuedBytes               = 128 << 20 // see chunkQueue
)

// readText passes the text of a file to the function parse. The path "-" means stdin. If parse fails, readText prefixes its error
// with the arguments path and remark. If parse has failed because the file could not be read, readText returns the read error
// instead.
func readText(path, remark string, limit textfile.Limit, parse func(io.Reader) error) error {
	debug.SetGCPercent(50) // otherwise garbage can double the memory of a large file
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(min(debug.SetMemoryLimit(-1), readingMemory)))
	in := os.Stdin
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return usererror.Mark(err)
		}
		defer file.Close()
		in = file
	}
	decoded := bufio.NewReader(textfile.NewReader(limit.Reader(in)))
	start, _ := decoded.Peek(4)
	isBinary := string(start) == "PK\x03\x04" || bytes.Contains(start, []byte{0}) // a zipped workbook, or UTF-16 without a byte order mark
	text := &watchedReader{Reader: transform.NewReader(decoded, encoding.UTF8Validator)}
	switch err := parse(text); {
	case textfile.IsExceeded(text.err):
		return usererror.Errorf("%s: %w", path, text.err)
	case isBinary && err != nil && !textfile.IsExceeded(err), errors.Is(text.err, encoding.ErrInvalidUTF8):
		return usererror.Errorf("%s is not text in UTF-8: save it in this encoding", path)
	case text.err != nil && !errors.Is(text.err, io.EOF):
		return usererror.Mark(text.err)
	case err != nil:
		return usererror.Errorf("%s%s: %w", path, remark, err)
	}
	return nil
}

// watchedReader remembers its latest error, because parsers report a failed read as a syntax error.
type watchedReader struct {
	io.Reader
	err error
}

func (r *watchedReader) Read(p []byte) (n int, _ error) {
	n, r.err = r.Reader.Read(p)
	return n, r.err
}

// parseNumber parses a partition or an offset. Leading zeros do not make it octal.
func parseNumber[T int32 | int64](what, text string) (T, error) {
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case text == "":
		return 0, fmt.Errorf("%s is blank: write a number", what)
	case errors.Is(err, strconv.ErrRange), int64(T(n)) != n:
		return 0, fmt.Errorf("%s %s is out of range", what, text)
	case err != nil:
		return 0, fmt.Errorf("%s is %.40q: write a whole number, with digits only", what, text)
	}
	return T(n), nil
}

// sharedNames keeps one copy of each name in a file.
type sharedNames struct {
	all  map[string]string
	size int // the total bytes of the names, and of other text that the caller keeps
}

func newSharedNames() *sharedNames { return &sharedNames{all: map[string]string{}} }

func (s *sharedNames) share(name string) string {
	shared, ok := s.all[name]
	if !ok {
		shared = strings.Clone(name)
		s.all[shared] = shared
		s.size += len(shared)
	}
	return shared
}

func (s *sharedNames) checkSize() error {
	if s.size > maxTextBytes {
		return textfile.Exceeded("its different names and other texts are larger than the limit of %d MiB", maxTextBytes>>20)
	}
	return nil
}

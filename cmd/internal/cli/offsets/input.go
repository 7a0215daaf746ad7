package offsets

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/text/encoding"
	"golang.org/x/text/transform"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/textfile"
)

// These limits leave room for a million partitions with long names. docs/reference/limits.md lists the main ones.
var (
	planLimit = textfile.Limit{Bytes: 512 << 20, Lines: 10 * maxChanges} // a plan in JSON is one line
	csvLimit  = textfile.Limit{Bytes: 512 << 20, Lines: 2_000_000, LineBytes: 16 << 20}
)

const (
	maxChanges = 2_000_000
	maxCells   = 20_000_000
	maxColumns = 16384 // as in a spreadsheet
	// maxTreeBytes and maxTreeEntries limit the part of a plan that is parsed at once. That is a chunk of changes, or
	// everything outside the changes. A YAML list in brackets cannot be cut into chunks, so it must fit as a whole.
	maxTreeBytes, maxTreeEntries = 16 << 20, 500_000
	maxJSONValueBytes            = 1 << 20
)

// readText passes the text of a file to the function parse. The path "-" means stdin. If parse fails, the error begins
// with the path and the remark. If the file cannot be read, readText reports that instead.
func readText(path, remark string, limit textfile.Limit, parse func(io.Reader) error) error {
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
	isSpreadsheet := string(start) == "PK\x03\x04"
	text := &watchedReader{Reader: transform.NewReader(decoded, encoding.UTF8Validator)}
	switch err := parse(text); {
	case textfile.IsExceeded(text.err):
		return usererror.Errorf("%s: %w", path, text.err)
	case isSpreadsheet, errors.Is(text.err, encoding.ErrInvalidUTF8):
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
type sharedNames map[string]string

func (s sharedNames) share(name string) string {
	shared, ok := s[name]
	if !ok {
		shared = strings.Clone(name)
		s[shared] = shared
	}
	return shared
}

package offsets

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// readText returns the text of a file, or of stdin for "-", without a byte order mark. PowerShell and spreadsheets
// write UTF-16, which it converts.
func readText(path string) ([]byte, error) {
	in := os.Stdin
	if path != "-" {
		file, err := os.Open(path)
		if err != nil {
			return nil, usererror.Mark(err)
		}
		defer file.Close()
		in = file
	}
	text, err := io.ReadAll(io.LimitReader(in, admin.MaxMessage+1))
	if err != nil {
		return nil, usererror.Mark(err)
	}
	if len(text) > admin.MaxMessage {
		return nil, usererror.Errorf("%s is larger than %d MiB: split it", path, admin.MaxMessage>>20)
	}
	if text, _, err = transform.Bytes(unicode.BOMOverride(transform.Nop), text); err != nil || !utf8.Valid(text) || bytes.HasPrefix(text, []byte("PK\x03\x04")) {
		return nil, usererror.Errorf("%s is not text in UTF-8: save it in this encoding", path)
	}
	return text, nil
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

// Package textfile reads text files in UTF-8, or in UTF-16 with a byte order mark. It also limits the size of the files
// that users give, whether they are text or not.
package textfile

import (
	"bytes"
	"io"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// BOM is the byte order mark, with which Windows begins text files.
const BOM = "\ufeff"

// Invalid is the character that replaces bytes that are not valid UTF-8. It is harmless in a file's comments. But a value that
// contains it differs from what its author wrote.
const Invalid = "\ufffd"

// Read returns the decoded content of a file. It fails if the file exceeds the size limit for settings (see Settings).
func Read(file string) (string, error) {
	raw, err := Settings.ReadFile(file)
	if err != nil {
		return "", err
	}
	if err := Settings.check(0, bytes.Count(raw, []byte("\r")), 0); err != nil { // Decode treats \r as a line end too
		return "", withPath(file, err)
	}
	return Decode(raw), nil
}

// NewReader removes a byte order mark from a stream, and converts UTF-16 if the mark says so. Other bytes stay as they are.
func NewReader(in io.Reader) io.Reader {
	return transform.NewReader(in, unicode.BOMOverride(transform.Nop))
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Decode returns text as valid UTF-8, with \n as the line end and without byte order marks. See Invalid.
func Decode(raw []byte) string {
	raw, _ = io.ReadAll(NewReader(bytes.NewReader(raw))) // the decoders never fail
	text := lineEnds.Replace(strings.ToValidUTF8(string(raw), Invalid))
	return strings.ReplaceAll(text, "\n"+BOM, "\n") // files may have been concatenated
}

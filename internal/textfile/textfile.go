// Package textfile reads text that people have saved with any editor or shell. It also limits the size of the files
// that users give, whether they are text or not.
package textfile

import (
	"bufio"
	"bytes"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"
)

// BOM is the byte order mark, with which Windows begins text files.
const BOM = "\ufeff"

// Read returns the decoded content of a file that is within the limit Settings.
func Read(file string) (string, error) {
	raw, err := Settings.ReadFile(file)
	if err != nil {
		return "", err
	}
	if err := Settings.check(0, bytes.Count(raw, []byte("\r")), 0); err != nil { // Decode also ends lines there
		return "", withPath(file, err)
	}
	return Decode(raw), nil
}

// NewReader converts a stream from UTF-16 if necessary, and removes its byte order mark. Other bytes stay as they are.
func NewReader(in io.Reader) *bufio.Reader {
	raw := bufio.NewReader(&stickyReader{in: in})
	start, _ := raw.Peek(2)
	text := bufio.NewReader(encodingOf(start).NewDecoder().Reader(raw))
	if start, _ := text.Peek(len(BOM)); string(start) == BOM {
		_, _ = text.Discard(len(BOM))
	}
	return text
}

// stickyReader repeats its first error, because Peek consumes errors. A terminal also reports its end only once.
type stickyReader struct {
	in  io.Reader
	err error
}

func (r *stickyReader) Read(p []byte) (n int, _ error) {
	if r.err == nil {
		n, r.err = r.in.Read(p)
	}
	return n, r.err
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// Decode returns text as UTF-8, with \n as the line end and without byte order marks. The input is UTF-8, UTF-16 or
// Latin-1. Latin-1 is detected line by line, so that an old comment does not change a password in UTF-8.
func Decode(raw []byte) string {
	raw, _ = encodingOf(raw).NewDecoder().Bytes(raw)
	var text strings.Builder
	for line := range strings.Lines(lineEnds.Replace(string(raw))) {
		line = strings.TrimPrefix(line, BOM) // in each line, because files may have been concatenated
		if !utf8.ValidString(line) {
			line, _ = charmap.ISO8859_1.NewDecoder().String(line)
		}
		text.WriteString(line)
	}
	return text.String()
}

// EncodeLike returns text in the form in which it can be appended to a file with the given content.
func EncodeLike(content []byte, text string) []byte {
	raw, _ := encodingOf(content).NewEncoder().Bytes([]byte(text))
	return raw
}

// encodingOf detects UTF-16 by its byte order mark, or by the zero byte in a first character that is ASCII. The
// encodings that it returns never fail: they replace invalid characters.
func encodingOf(raw []byte) encoding.Encoding {
	switch {
	case len(raw) < 2:
	case bytes.HasPrefix(raw, []byte{0xff, 0xfe}), raw[0] != 0 && raw[1] == 0:
		return unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM)
	case bytes.HasPrefix(raw, []byte{0xfe, 0xff}), raw[0] == 0 && raw[1] != 0:
		return unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)
	}
	return encoding.Nop
}

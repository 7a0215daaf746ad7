package table

import (
	"encoding/binary"
	"io"
	"strconv"
	"unicode/utf16"
	"unicode/utf8"
)

// JSON returns a writer for JSON that is printed to a terminal. It escapes the same characters as the function Plain.
// JSON itself requires escapes only for characters below 0x20. Each Write must contain complete characters.
func JSON(w io.Writer) io.Writer { return jsonWriter{w} }

type jsonWriter struct{ w io.Writer }

func (j jsonWriter) Write(text []byte) (int, error) {
	var out []byte // the escaped form of text[:copied]
	copied := 0
	for i := skipASCII(text, 0); i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		if !strconv.IsPrint(r) {
			out, copied = append(out, text[copied:i]...), i+size
			for _, unit := range utf16.AppendRune(nil, r) {
				out = append(out, `\u`...)
				out = append(out, strconv.FormatUint(0x10000|uint64(unit), 16)[1:]...)
			}
		}
		i = skipASCII(text, i+size)
	}
	if copied == 0 {
		return j.w.Write(text)
	}
	if _, err := j.w.Write(append(out, text[copied:]...)); err != nil {
		return 0, err
	}
	return len(text), nil
}

// skipASCII returns the position of the first byte from i on that is 0x7f or higher, or the length of the text. Lower bytes need
// no escape, because the only control characters in valid JSON are white space. skipASCII tests 16 bytes at once, because a dump
// of a log has gigabytes.
func skipASCII(text []byte, i int) int {
	const ones, highBits = 0x0101010101010101, 0x8080808080808080
	rest := text[i:]
	for ; len(rest) >= 16; rest = rest[16:] {
		a, b := binary.LittleEndian.Uint64(rest), binary.LittleEndian.Uint64(rest[8:])
		if (a|b|(a+ones)|(b+ones))&highBits != 0 { // a byte of 0x7f has no high bit, but gets one when 1 is added
			break
		}
	}
	for len(rest) > 0 && rest[0] < 0x7f {
		rest = rest[1:]
	}
	return len(text) - len(rest)
}

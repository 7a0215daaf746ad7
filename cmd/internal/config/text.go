package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

var errNotUTF8 = errors.New("is not valid UTF-8: save the file as UTF-8, and check its special characters")

// textReader reads the files with settings. For isLenient, see Sources.MustStart.
type textReader struct{ isLenient bool }

func (r textReader) readText(file string) (string, error) {
	read := textfile.Read
	if r.isLenient {
		read = readLatin1
	}
	text, err := read(file)
	if err != nil {
		return "", readError(file, err)
	}
	if strings.Contains(text[:min(2, len(text))], "\x00") { // UTF-16 without a byte order mark; all its keys would be ignored as unknown
		return "", fmt.Errorf("%s %w", file, errNotUTF8)
	}
	return text, nil
}

// checkUTF8 fails for a value that is not UTF-8. kcoord cannot convert it, because the file does not say which code page it uses.
func (r textReader) checkUTF8(value, where string) error {
	if !r.isLenient && strings.Contains(value, textfile.Invalid) {
		return fmt.Errorf("%s %w", where, errNotUTF8)
	}
	return nil
}

// readLatin1 is like textfile.Read, but it reads the lines that are not UTF-8 as Latin-1, as a broker does.
func readLatin1(file string) (string, error) {
	raw, err := textfile.Settings.ReadFile(file)
	if err != nil {
		return "", err
	}
	raw, err = io.ReadAll(textfile.NewReader(bytes.NewReader(raw)))
	var text []byte
	for line := range bytes.Lines(raw) {
		if !utf8.Valid(line) {
			line, _ = charmap.ISO8859_1.NewDecoder().Bytes(line) // each byte is valid
		}
		text = append(text, line...)
	}
	return textfile.Decode(text), err
}

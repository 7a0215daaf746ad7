package main

import (
	"strings"
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

func TestDecodeAcceptsBOM(t *testing.T) {
	const line = `{"type":"OffsetCommitKey","hex":"000100016700017400000000"}` + "\r\n"
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(line + line)
	var want strings.Builder
	if err := decodeLines(strings.NewReader(line+line), &want); err != nil {
		t.Fatal(err)
	}
	for _, in := range []string{textfile.BOM + line + textfile.BOM + line, utf16, strings.ReplaceAll(line+line, "\n", "")} {
		var got strings.Builder
		if err := decodeLines(strings.NewReader(in), &got); err != nil || got.String() != want.String() {
			t.Errorf("%q: got %s, %v; want %s", in, &got, err, &want)
		}
	}
}

package textfile

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestDecode(t *testing.T) {
	const want = "a\nü\n"
	for _, raw := range []string{
		want, "a\r\nü\r\n", "a\rü\r", BOM + "a\n" + BOM + "ü\n", "\xff\xfea\x00\r\x00\n\x00\xfc\x00\n\x00", "\xfe\xff\x00a\x00\n\x00\xfc\x00\n",
	} {
		if got := Decode([]byte(raw)); got != want {
			t.Errorf("%q: got %q", raw, got)
		}
	}
}

func TestDecodeGuessesNoEncoding(t *testing.T) {
	for raw, want := range map[string]string{"ü\n\xfc\n": "ü\n" + Invalid + "\n", BOM + "\xfc": Invalid, "a\x00b\x00": "a\x00b\x00"} {
		if got := Decode([]byte(raw)); got != want {
			t.Errorf("%q: got %q", raw, got)
		}
	}
}

func TestNewReader(t *testing.T) {
	for raw, want := range map[string]string{
		"": "", "a": "a", BOM: "", BOM + "a\r\n\xfc": "a\r\n\xfc", "\xff\xfea\x00\xfc\x00": "aü", "\xfe\xff\x00a": "a",
	} {
		if got, err := io.ReadAll(NewReader(iotest.OneByteReader(strings.NewReader(raw)))); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v", raw, got, err)
		}
	}
	if _, err := io.ReadAll(NewReader(io.MultiReader(iotest.TimeoutReader(strings.NewReader("a")), strings.NewReader("b")))); err == nil {
		t.Error("the error of an early read was lost")
	}
}

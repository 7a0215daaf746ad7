package textfile

import "testing"

func TestDecode(t *testing.T) {
	const want = "a\nü\n"
	for _, raw := range []string{
		want, "a\r\nü\r\n", "a\rü\r", BOM + "a\n" + BOM + "ü\n", "a\n\xfc\n", BOM + "a\n\xfc\n",
		"\xff\xfea\x00\r\x00\n\x00\xfc\x00\n\x00", "a\x00\n\x00\xfc\x00\n\x00",
		"\xfe\xff\x00a\x00\n\x00\xfc\x00\n", "\x00a\x00\n\x00\xfc\x00\n",
	} {
		more := EncodeLike([]byte(raw), "€\n")
		if got := Decode(append([]byte(raw), more...)); got != want+"€\n" {
			t.Errorf("%q: got %q", raw, got)
		}
	}
}

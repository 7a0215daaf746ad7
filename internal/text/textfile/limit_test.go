package textfile

import (
	"io"
	"strings"
	"testing"
	"testing/iotest"
)

func TestLimitsAreExact(t *testing.T) {
	const text = "ab\ncd\n"
	for limit, isExceeded := range map[Limit]bool{{}: false, {Bytes: 6, Lines: 2, LineBytes: 3}: false, {Bytes: 5}: true, {Lines: 1}: true, {LineBytes: 2}: true} {
		for _, in := range []io.Reader{strings.NewReader(text), iotest.OneByteReader(strings.NewReader(text))} {
			got, err := io.ReadAll(limit.Reader(in))
			if IsExceeded(err) != isExceeded || (!isExceeded && string(got) != text) {
				t.Errorf("%+v: got %q, %v", limit, got, err)
			}
		}
	}
}

package recordbin

import "unicode/utf8"

// JavaString decodes UTF-8 like Java's String constructor, which Kafka uses for every string: malformed bytes become U+FFFD. For
// surrogates and truncated sequences, Java and Go produce different numbers of U+FFFD characters. kcoord must produce as many as
// Java, because the result is the name of a group or topic.
//
// Valid UTF-8 is returned unchanged after one scan.
func JavaString(b []byte) string {
	if utf8.Valid(b) {
		return string(b)
	}
	return string(repair(b))
}

func javaText(b []byte) []byte {
	if utf8.Valid(b) {
		return b
	}
	return repair(b)
}

func repair(b []byte) []byte {
	out := make([]byte, 0, len(b)+len(b)/2)
	for len(b) > 0 {
		if r, n := utf8.DecodeRune(b); r != utf8.RuneError || n > 1 {
			out = append(out, b[:n]...)
			b = b[n:]
			continue
		}
		out = utf8.AppendRune(out, utf8.RuneError)
		b = b[malformed(b):]
	}
	return out
}

// malformed returns the number of leading bytes of b that Java replaces with one U+FFFD. b starts with malformed UTF-8. These
// bytes are the longest prefix of b that could begin a valid sequence, and at least one byte. Encoded surrogates are an
// exception: Java replaces all their bytes with one U+FFFD.
func malformed(b []byte) int {
	lead := b[0]
	switch {
	case lead < 0xc2 || lead > 0xf4: // a continuation byte, or a byte that cannot start a sequence
		return 1
	case lead < 0xe0: // the second byte is missing or wrong
		return 1
	case lead < 0xf0:
		if len(b) < 2 || !continuation(b[1]) || lead == 0xe0 && b[1] < 0xa0 {
			return 1
		}
		if len(b) > 2 && continuation(b[2]) { // the only malformed case left is a surrogate
			return 3
		}
		return 2
	}
	if len(b) < 2 || !continuation(b[1]) || lead == 0xf0 && b[1] < 0x90 || lead == 0xf4 && b[1] > 0x8f {
		return 1
	}
	if len(b) < 3 || !continuation(b[2]) {
		return 2
	}
	return 3
}

func continuation(c byte) bool { return c&0xc0 == 0x80 }

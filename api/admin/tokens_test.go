package admin

import (
	"testing"

	"golang.org/x/text/encoding/unicode"

	"github.com/kcoord/kcoord/internal/text/textfile"
)

func TestTokensSavedOnWindows(t *testing.T) {
	tokens := testAccess(t).Tokens
	text := textfile.BOM + "read dashboard 50d858e0985ecc7f60418aaf0cc5ab587f42c2570a884095a9e8ccacd0f6545c\r\n# Büro\r\n"
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.IgnoreBOM).NewEncoder().String(text)
	for _, saved := range []string{text, utf16, text + "# B\xfcro\r\n"} {
		err := rewriteTokens(t, tokens, saved)
		if _, found := tokens.find("example"); err != nil || !found {
			t.Errorf("%q: found %t, %v", saved, found, err)
		}
	}
}

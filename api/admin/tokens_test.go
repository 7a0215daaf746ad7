package admin

import (
	"testing"

	"github.com/kcoord/kcoord/internal/textfile"
)

func TestTokensSavedOnWindows(t *testing.T) {
	tokens := testAccess(t).Tokens
	text := textfile.BOM + "read dashboard 50d858e0985ecc7f60418aaf0cc5ab587f42c2570a884095a9e8ccacd0f6545c\r\n# Büro\r\n"
	for _, saved := range []string{text, string(textfile.EncodeLike([]byte("\xff\xfe"), text))} {
		err := rewriteTokens(t, tokens, saved)
		if _, found := tokens.find("example"); err != nil || !found {
			t.Errorf("%q: found %t, %v", saved, found, err)
		}
	}
}

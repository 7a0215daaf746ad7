package datafolder

import (
	"fmt"
	"hash/adler32"
	"regexp"
	"strconv"
	"strings"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/text/textfile"
)

// A file's checksum is in its first line, so that a truncated file still has it. Older releases ignore that line, and drop it
// when they write the file. So a checksum never becomes stale, and a file without one is valid.
//
// In metaFile the line is a comment. In a file that holds one number, older releases accept only white space besides the number.
// So that file encodes each bit of the checksum as a space or a tab.

var (
	commentPattern = regexp.MustCompile(`(?m)^# checksum (\w*)`)
	blanksPattern  = regexp.MustCompile(`^[ \t]{32}`)
)

func hexChecksum(text string) string { return fmt.Sprintf("%08x", adler32.Checksum([]byte(text))) }

func blankChecksum(text string) string {
	bits := fmt.Sprintf("%032b", adler32.Checksum([]byte(text)))
	return strings.NewReplacer("0", " ", "1", "\t").Replace(bits)
}

// withComment returns the content of metaFile: a comment with the checksum, and then the entries. The comment contains no "=",
// because release 0.2.0 would take it for an entry.
func withComment(entries string) string {
	return "# checksum " + hexChecksum(entries) + " (delete this line if you edit the file)\n" + entries
}

// checkComment verifies the checksum comment in the text of metaFile. The argument entries is the file's entries, formatted as
// kcoord writes them.
func checkComment(file, text, entries string) error {
	found := commentPattern.FindStringSubmatch(text)
	if found == nil || found[1] == hexChecksum(entries) {
		return nil
	}
	return usererror.Errorf("%s is damaged or was edited, because its checksum does not match: restore the file, or check its values and delete the line with the checksum", file)
}

// formatNumber returns the content of a file with one number.
func formatNumber(n int) string {
	number := strconv.Itoa(n)
	return blankChecksum(number) + "\n" + number + "\n"
}

// readNumber returns the text of a file with one number, without white space.
func readNumber(file string) (string, error) {
	text, err := textfile.Read(file)
	if err != nil {
		return "", dataFolderError(err)
	}
	number, sum := strings.TrimSpace(text), blanksPattern.FindString(text)
	if sum != "" && sum != blankChecksum(number) {
		return "", usererror.Errorf("%s is damaged or was edited, because %q does not match its checksum: restore the file, or write the right number and delete the blank first line", file, number)
	}
	return number, nil
}

package datafolder

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

func TestChecksums(t *testing.T) {
	folder := t.TempDir()
	check(t, Format(folder, *newQuorum(1)))
	check(t, ClaimShards(folder, ShardsFile, 51))
	err := keepEpoch(folder, 1234)
	check(t, err)
	for _, name := range []string{metaFile, ShardsFile, epochFile} {
		file := filepath.Join(folder, name)
		readAs := func(content string) (string, error) {
			check(t, os.WriteFile(file, []byte(content), 0o600))
			if name != metaFile {
				return readNumber(file)
			}
			m, err := readMeta(folder)
			return m.format(), err
		}
		written, err := os.ReadFile(file)
		check(t, err)
		want, err := readAs(strings.ReplaceAll(string(written), "\n", "\r\n"))
		check(t, err)
		first, values, _ := strings.Cut(string(written), "\n")
		if strings.Contains(first, "=") || name != metaFile && strings.TrimSpace(first) != "" {
			t.Errorf("%s: older releases would not ignore %q", name, first)
		}
		for i := len(first); i < len(written); i++ {
			flipped := slices.Clone(written)
			flipped[i] ^= 1
			for _, damaged := range [][]byte{flipped, written[:i]} {
				if got, err := readAs(string(damaged)); got != want && !usererror.Is(err) {
					t.Errorf("%s: %q was read as %q, %v", name, damaged, got, err)
				}
			}
		}
		if got, err := readAs(strings.ReplaceAll(values, "1", "7")); err != nil || got == want {
			t.Errorf("%s: after an edit without the checksum: %q, %v", name, got, err)
		}
	}
}

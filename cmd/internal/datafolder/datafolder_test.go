package datafolder

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/cmd/internal/usererror"
)

// TestClaimShards opens data folders again after parts of them were changed or lost.
// A folder with missing parts must not be served as a new one, because its groups would appear empty.
func TestClaimShards(t *testing.T) {
	for name, tc := range map[string]struct {
		damage func(folder string) error
		want   string // "" if there is no error
	}{
		"untouched":      {func(string) error { return nil }, ""},
		"another number": {func(f string) error { return os.WriteFile(filepath.Join(f, ShardsFile), []byte("7\n"), 0o600) }, "=7, but the setting is now 50"},
		"an empty file":  {func(f string) error { return os.WriteFile(filepath.Join(f, ShardsFile), nil, 0o600) }, `contains "" instead of a number`},
		"no log":         {func(f string) error { return os.Remove(filepath.Join(f, LogFolder)) }, `subfolder "coordinator" is missing`},
		"no file": {func(f string) error {
			return errors.Join(os.Remove(filepath.Join(f, ShardsFile)), os.WriteFile(filepath.Join(f, LogFolder, "FORMAT"), nil, 0o600))
		}, `file "offsets.topic.num.partitions" with the number of shards is missing`},
		"deleted":              {os.RemoveAll, ""},
		"interrupted creation": {func(f string) error { return os.Remove(filepath.Join(f, ShardsFile)) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			folder := filepath.Join(t.TempDir(), "data")
			if err := ClaimShards(folder, ShardsFile, 50); err != nil {
				t.Fatal(err)
			}
			if err := tc.damage(folder); err != nil {
				t.Fatal(err)
			}
			err := ClaimShards(folder, ShardsFile, 50)
			if tc.want == "" {
				if err != nil {
					t.Fatal(err)
				}
			} else if err == nil || !strings.Contains(err.Error(), tc.want) || strings.Contains(err.Error(), "\n") {
				t.Fatalf("the error is %v, not %q", err, tc.want)
			}
		})
	}
}

// TestFolderErrors checks that errors about the data folder end with advice.
func TestFolderErrors(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for folder, want := range map[string]string{file: "not a directory: check the mount, and the path in --data", "/proc/kcoord": ": check the mount, and the path in --data"} {
		err := ClaimShards(folder, ShardsFile, 50)
		if !usererror.Is(err) || !strings.HasPrefix(err.Error(), "the data folder: ") || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%s: %v", folder, err)
		}
	}
}

package rig

import (
	"os"
	"os/exec"
	"path/filepath"
)

// LatestRelease is the commit of the newest release in CHANGELOG.md.
const LatestRelease = "51de5626"

// BuildRelease builds kcoord from a commit in git's history, and returns a value for Node.Executable.
func BuildRelease(t T, commit string) string {
	t.Helper()
	dir := t.TempDir()
	source := filepath.Join(dir, "source.tar")
	for _, args := range [][]string{
		{"git", "-C", InRepository(t, "."), "archive", "--output", source, commit},
		{"tar", "-xf", source, "-C", dir},
		{"go", "build", "-C", dir, "-trimpath", "-ldflags=-w", "-o", "kcoord", "./cmd/kcoord"},
	} {
		cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0") // as in a release
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("building %s (in a shallow clone, run git fetch --unshallow): %v: %s", commit, err, out)
		}
	}
	return filepath.Join(dir, "kcoord")
}

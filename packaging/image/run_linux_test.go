//go:build full

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// TestImageRuns builds the image like a user does, and runs the binary in it. The image needs other compiler settings
// than the tests, so this compiles kcoord and all its libraries again.
func TestImageRuns(t *testing.T) {
	out := filepath.Join(t.TempDir(), "kcoord.tar")
	if err := run(out, "kcoord:test", "", []string{runtime.GOARCH}); err != nil {
		t.Fatal(err)
	}
	index := load(t, out)
	m, err := index.IndexManifest()
	if err != nil {
		t.Fatal(err)
	}
	img, err := index.Image(m.Manifests[0].Digest)
	if err != nil {
		t.Fatal(err)
	}
	checkImage(t, img)
	exe := filepath.Join(t.TempDir(), "kcoord")
	if err := os.WriteFile(exe, rootOf(t, img)["kcoord"].data, 0o700); err != nil {
		t.Fatal(err)
	}
	output, err := exec.Command(exe, "version").CombinedOutput()
	if err != nil || !strings.HasPrefix(string(output), "kcoord ") {
		t.Errorf("%s: %v", output, err)
	}
}

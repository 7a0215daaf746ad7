//go:build heavy

package compat

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

// goapi runs that command for this module, and returns its output.
func goapi(t *testing.T, verb, file string) string {
	module, err := filepath.Abs("../..")
	rig.Check(t, err)
	// go test repeats a cached test only if the test itself has looked at a file that changed.
	rig.Check(t, filepath.WalkDir(module, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && entry.Name() == ".git" {
			return fs.SkipDir
		}
		return err
	}))
	cmd := exec.CommandContext(t.Context(), "go", "run", "-C", "testdata/goapi", ".", verb, file, module)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	rig.Check(t, err)
	return string(out)
}

func TestReleasedGoNames(t *testing.T) {
	t.Parallel()
	const unreleased = "testdata/unreleased.txt"
	if *record != "" {
		eachRelease(t, "go-api.gz", func(t *testing.T, file string) { goapi(t, "record", file) }, nil)
		rig.Check(t, os.WriteFile(unreleased, nil, 0o644))
	}

	content, err := os.ReadFile(unreleased)
	rig.Check(t, err)
	listed, added := strings.Fields(string(content)), strings.Fields(goapi(t, "check", "../releases/*/go-api.gz"))
	for _, name := range added {
		if !slices.Contains(listed, name) {
			t.Errorf("the next release would promise %s forever: hide it, or add it to %s", name, unreleased)
		}
	}
	for _, name := range listed {
		if !slices.Contains(added, name) {
			t.Errorf("%s is no new exported name: remove it from %s", name, unreleased)
		}
	}
}

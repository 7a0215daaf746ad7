package compat

import (
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/apps"
	"github.com/kcoord/kcoord/test/helpers/rig"
	"github.com/kcoord/kcoord/test/helpers/slow"
)

var record = flag.String("record", "", "record the current build as the release with this name")

func TestMain(m *testing.M) {
	slow.Overlap(16)
	apps.Main(m)
}

// eachRelease runs check for each release that has a file with this name. With -record, it runs write instead.
// write is nil for records that only older releases write.
func eachRelease(t *testing.T, name string, write, check func(t *testing.T, file string)) {
	t.Helper()
	releases, err := filepath.Abs("testdata/releases")
	rig.Check(t, err)
	if *record != "" && write != nil {
		rig.Check(t, os.MkdirAll(filepath.Join(releases, *record), 0o755))
		write(t, filepath.Join(releases, *record, name))
		return
	}
	files, _ := filepath.Glob(filepath.Join("testdata", "releases", "*", name))
	if len(files) == 0 {
		t.Fatalf("no release has a file %s", name)
	}
	for _, file := range files {
		release := filepath.Base(filepath.Dir(file))
		t.Run(release, func(t *testing.T) { check(t, filepath.Join(releases, release, name)) })
	}
}

// expectPromises checks that the lines of each release's file are among the lines that describe the current build.
func expectPromises(t *testing.T, name string, current []string) {
	t.Helper()
	if len(current) == 0 {
		t.Fatalf("found no lines for %s", name)
	}
	slices.Sort(current)
	eachRelease(t, name, func(t *testing.T, file string) {
		rig.Check(t, os.WriteFile(file, []byte(strings.Join(slices.Compact(current), "\n")+"\n"), 0o644))
	}, func(t *testing.T, file string) {
		released, err := os.ReadFile(file)
		rig.Check(t, err)
		for line := range strings.SplitSeq(strings.TrimSpace(string(released)), "\n") {
			if !slices.Contains(current, line) {
				t.Errorf("removed or changed: %s", line)
			}
		}
	})
}

// output returns the output of a kcoord command that must succeed.
func output(t *testing.T, args ...string) string {
	t.Helper()
	out, err := rig.Run(t, args...)
	rig.Check(t, err)
	return out
}

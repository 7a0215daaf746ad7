//go:build linux && kafka && full

package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/rig"
)

func TestMain(m *testing.M) { rig.Main(m) }

// runTiny runs the command with sizes that are too small to measure anything.
func runTiny(t *testing.T, args ...string) (string, error) {
	o, err := parseOptions(append(strings.Fields(
		"-groups 4 -connections 2 -offsets 400 -members 200 -rounds 1 -repeats 1 -failovers 1 -turn 20ms -warmup 20ms -set quorum.fetch.timeout.ms=2000",
	), args...))
	rig.Check(t, err)
	var out strings.Builder
	err = run(t, o, &out)
	t.Log(&out)
	return out.String(), err
}

// TestAllModes also checks that docs/performance.md has each row that the command prints.
func TestAllModes(t *testing.T) {
	out, err := runTiny(t, "all")
	rig.Check(t, err)
	if tables := regexp.MustCompile(`(?m)^## \w+\n\n\|`).FindAllString(out, -1); len(tables) != len(modes) {
		t.Errorf("%d of %d modes printed a table", len(tables), len(modes))
	}
	if strings.Contains(out, "NaN") || strings.Contains(out, "Inf") {
		t.Error("a value is no number")
	}
	page, err := os.ReadFile("../../docs/performance.md")
	rig.Check(t, err)
	for _, label := range regexp.MustCompile(`(?m)^\| [^|]+ \|`).FindAllString(out, -1) {
		if !strings.Contains(string(page), label) {
			t.Errorf("docs/performance.md lacks the row %s", label)
		}
	}
}

func TestAgainstAnotherKcoord(t *testing.T) {
	out, err := runTiny(t, "-against", rig.Executable(t), "commits")
	if err != nil || !strings.Contains(out, "| other kcoord | kcoord | ratio |") {
		t.Errorf("got no comparison: %v", err)
	}
}

func TestFailedModeStopsNoOther(t *testing.T) {
	out, err := runTiny(t, "-against", t.TempDir()+"/missing", "commits", "backup")
	if err == nil || !strings.HasSuffix(err.Error(), "failed: commits") || !strings.Contains(out, "| save | restore |") {
		t.Errorf("want a table of backup, and a failure of commits only; got %v", err)
	}
}

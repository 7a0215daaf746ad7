//go:build linux && kafka && full

package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestMain(m *testing.M) {
	serveSplicesIfAsked()
	rig.ProductionJVM = []string{"-Xmx1g", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"} // these tests measure nothing
	rig.Main(m)
}

// runTiny runs the command with sizes that are too small to measure anything.
func runTiny(t *testing.T, args ...string) (string, error) {
	o, err := parseOptions(append(strings.Fields(
		"-sizes 4,8 -stored-groups 20,40 -stored-ids 20,40 -groups 4 -connections 2 -offsets 400 -members 200 -segment 1 -rounds 1 -repeats 1 -failovers 1 -turn 20ms -warmup 20ms -set quorum.fetch.timeout.ms=2000",
	), args...))
	rig.Check(t, err)
	var out strings.Builder
	err = run(t, o, &out)
	t.Log(&out)
	return out.String(), err
}

// page has the published figures.
const page = "docs/reference/performance.md"

// TestAllModes also checks that the page has only rows that the command prints.
func TestAllModes(t *testing.T) {
	out, err := runTiny(t, "all")
	rig.Check(t, err)
	if tables := regexp.MustCompile(`(?m)^## \w+\n\n\|`).FindAllString(out, -1); len(tables) != len(modes) {
		t.Errorf("%d of %d modes printed a table", len(tables), len(modes))
	}
	if strings.Contains(out, "NaN") || strings.Contains(out, "Inf") {
		t.Error("a value is no number")
	}
	published, err := os.ReadFile("../../" + page)
	rig.Check(t, err)
	sizes := regexp.MustCompile(`\d[\d,]*( groups| busy| to)`)
	for _, label := range regexp.MustCompile(`(?m)^\| [^|]+ \|`).FindAllString(string(published), -1) {
		if !strings.Contains(sizes.ReplaceAllString(out, "N"), sizes.ReplaceAllString(label, "N")) {
			t.Errorf("%s has the row %s, which no mode prints", page, label)
		}
	}
}

func TestCapIsChecked(t *testing.T) {
	b := &bench{options: options{capMiB: 100}}
	results := &table{columns: []string{"10"}, title: "Groups"}
	results.add("Expiry (s)", 0, 200)
	results.add(peakLabel("expiry"), 0, 100)
	rig.Check(t, b.checkCap(results))
	results.add(peakLabel("listing"), 0, 101)
	if err := b.checkCap(results); err == nil || !strings.Contains(err.Error(), "listing (MiB) is 101 with 10 groups") {
		t.Errorf("got %v", err)
	}
}

func TestAgainstAnotherKcoord(t *testing.T) {
	out, err := runTiny(t, "-against", rig.Executable(t), "commits")
	if err != nil || !strings.Contains(out, "| other kcoord | kcoord | ratio |") || !strings.Contains(out, ", allocations |") {
		t.Errorf("got no comparison: %v", err)
	}
}

func TestFailedModeStopsNoOther(t *testing.T) {
	out, err := runTiny(t, "-against", t.TempDir()+"/missing", "commits", "failover")
	if err == nil || !strings.HasSuffix(err.Error(), "failed: commits") || !strings.Contains(out, "| SIGKILL | SIGTERM |") {
		t.Errorf("want a table of failover, and a failure of commits only; got %v", err)
	}
}

//go:build linux

package main

import (
	"bytes"
	"os"
	"testing"

	"github.com/kcoord/kcoord/test/helpers/rig"
)

func TestPublishedPlotShowsPublishedTables(t *testing.T) {
	t.Chdir("../..")
	file := t.TempDir() + "/plot.svg"
	rig.Check(t, run(t, options{plot: file}, nil))
	want, err := os.ReadFile(file)
	rig.Check(t, err)
	if got, err := os.ReadFile("docs/images/performance.svg"); err != nil || !bytes.Equal(got, want) {
		t.Errorf("the plot differs from the tables in %s: run go run ./test/bench -plot docs/images/performance.svg", page)
	}
}

package diagnosis

import (
	"os"
	"strings"
	"testing"
)

// TestManualHasEachKind also checks that exactly the severe kinds are bold.
func TestManualHasEachKind(t *testing.T) {
	manual, err := os.ReadFile("../../../../docs/watch/monitor.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range kinds {
		cell := "`" + string(k) + "`"
		if k.IsSevere() {
			cell = "**" + cell + "**"
		}
		if !strings.Contains(string(manual), "\n| "+cell+" |") {
			t.Errorf("monitor.md has no row that begins with %s", cell)
		}
	}
}

package membercheck

import (
	"strings"
	"testing"
)

// TestGiveBackSelectsOneGroup matters because that command takes patterns.
func TestGiveBackSelectsOneGroup(t *testing.T) {
	g := Group{ID: ".+"}
	g.Refusals.IsTxnAtBroker = true
	if steps := strings.Join(g.AfterCure(), "\n"); !strings.Contains(steps, "kcoord groups give-back %5B.%5D%5C+ --percent-encoded\n") {
		t.Errorf("the steps are\n%s", steps)
	}
}

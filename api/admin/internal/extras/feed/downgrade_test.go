package feed

import (
	"testing"

	"github.com/kcoord/kcoord/internal/model/history"
)

func TestLaterRebalanceHidesNoDowngrade(t *testing.T) {
	runs := runsOf("g", []history.Event{
		{Kind: history.Rebalanced, Rebalance: &history.Rebalance{Cause: history.RemovedByDowngrade}},
		{Kind: history.Rebalanced, Rebalance: &history.Rebalance{Cause: "a member joined"}},
	})
	if len(runs) != 2 {
		t.Errorf("%d runs, want 2", len(runs))
	}
}

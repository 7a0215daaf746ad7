package sidecars

import (
	"slices"
	"testing"
	"time"
)

func TestSidecarOfAStoppingBrokerHandsOver(t *testing.T) {
	h, now := Handover{Layout: &Layout{}}, time.Now()
	if got := h.Successors(now, 1); got != nil {
		t.Errorf("without facts: got %v", got)
	}
	all, others := []int32{1, 2, 3}, []int32{2, 3}
	for _, step := range []struct {
		name           string
		after          time.Duration
		hasDataBrokers bool
		inSync, want   []int32
	}{
		{name: "its broker starts", inSync: others},
		{name: "all are in sync", inSync: all},
		{name: "another broker stops", after: time.Hour, inSync: []int32{1, 2}},
		{name: "its broker stops", inSync: others, want: others},
		{name: "a successor stops too", after: handoverWindow / 2, inSync: []int32{3}, want: []int32{3}},
		{name: "its broker only lags", after: handoverWindow / 2, inSync: others},
		{name: "its broker has caught up", inSync: all},
		{name: "beside data brokers", inSync: others, hasDataBrokers: true},
	} {
		now = now.Add(step.after)
		h.Layout.facts.Store(&Facts{Placement: Placement{Live: all, InSync: step.inSync}})
		h.Layout.hasDataBrokers.Store(step.hasDataBrokers)
		if got := h.Successors(now, 1); !slices.Equal(got, step.want) {
			t.Errorf("%s: got %v, want %v", step.name, got, step.want)
		}
	}
}

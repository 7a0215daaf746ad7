package watcher

import (
	"slices"
	"testing"
)

// A member both leaves and joins when its group changes the protocol. The session reads these lists after the event is made.
func TestEventKeepsTheTurnover(t *testing.T) {
	stays, joins := newMember("stays", "", ""), newMember("joins", "", "")
	changes := turnover{joined: []*member{joins, stays}, left: []*member{stays}}
	r := changes.event(&group{}).Rebalance
	if !slices.Equal(r.Joined, []string{"joins"}) || r.Left != nil {
		t.Errorf("joined: %v, left: %v", r.Joined, r.Left)
	}
	if !slices.Equal(changes.joined, []*member{joins, stays}) || !slices.Equal(changes.left, []*member{stays}) {
		t.Errorf("the lists have changed: %+v", changes)
	}
}

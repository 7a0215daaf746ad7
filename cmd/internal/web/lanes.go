package web

import (
	"cmp"
	"slices"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/web/chart"
)

// lane shows when a member was in its group.
type lane struct {
	Member    string
	IsCurrent bool
	Bars      []chart.Bar // the latest first
	left      int64       // the end of the latest bar
}

// lanes returns a lane for each member: first the current ones, and then those that left last. It goes back in time
// from the current members, because the history may lack the first rebalances.
//
// A join is missing if a rebalance's list was cut, or if the rebalance still runs. The member's bar then begins where
// the number of members proves that it was there.
func (g *groupView) lanes(axis chart.Axis, events []*adminpb.GroupEvent) []lane {
	lanes := map[string]*lane{}
	until := map[string]int64{} // the members at the time that the loop has reached, and when they leave
	begin := func(member string, at int64) {
		end, isMember := until[member]
		if !isMember { // the list of those that left was cut
			return
		}
		if lanes[member] == nil {
			lanes[member] = &lane{Member: member, IsCurrent: end == axis.To, left: end}
		}
		lanes[member].Bars = append(lanes[member].Bars, axis.Bar(at, end))
		delete(until, member)
	}
	for _, m := range g.Group.GetMembers() {
		until[m.GetMemberId()] = axis.To
	}
	joins := map[string]int{} // of each member, up to the time that the loop has reached
	for _, e := range events {
		for _, member := range e.GetRebalance().GetJoined() {
			joins[member]++
		}
	}
	next := g.Group.GetRebalance().GetBeganMs() // when the next rebalance began
	for _, e := range slices.Backward(events) {
		past := e.GetRebalance()
		if past == nil {
			continue
		}
		if len(until) > int(past.GetMembers()) {
			for member := range until {
				if joins[member] == 0 {
					begin(member, max(next, e.GetAtMs()))
				}
			}
		}
		next = e.GetAtMs() - past.GetRebalance().GetDurationMs()
		for _, member := range past.GetJoined() {
			joins[member]--
			begin(member, next)
		}
		for _, member := range past.GetLeft() {
			until[member] = cmp.Or(until[member], next)
		}
		if past.GetGeneration() <= 1 {
			for member := range until {
				begin(member, next)
			}
		}
	}
	if !g.IsTruncated {
		next = axis.From
	}
	for member := range until {
		begin(member, next)
	}
	var sorted []lane
	for _, l := range lanes {
		sorted = append(sorted, *l)
	}
	slices.SortFunc(sorted, func(a, b lane) int { return cmp.Or(cmp.Compare(b.left, a.left), cmp.Compare(a.Member, b.Member)) })
	return sorted
}

package web

import (
	"cmp"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/web/chart"
)

// lane shows when a member was in its group.
type lane struct {
	Member    string
	IsCurrent bool
	Bars      []chart.Bar
	left      int64 // the end of the last bar
}

// lanes returns a lane for each member: first the current ones, and then those that left last. It goes back in time
// from the current members, because the history may lack the first rebalances.
func (g *groupView) lanes(axis chart.Axis, events []*adminpb.GroupEvent) []lane {
	lanes := map[string]*lane{}
	until := map[string]int64{} // the members at the time that the loop has reached, and when they leave
	join := func(member string, at int64) {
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
	since := axis.From
	for _, e := range slices.Backward(events) {
		past := e.GetRebalance()
		if past == nil {
			continue
		}
		began := e.GetAtMs() - past.GetRebalance().GetDurationMs()
		if past.GetMembers() == 0 { // the remaining members came with the next rebalance, whose list was cut
			for member := range until {
				join(member, max(since, e.GetAtMs()))
			}
		}
		for _, member := range past.GetJoined() {
			join(member, began)
		}
		for _, member := range past.GetLeft() {
			until[member] = cmp.Or(until[member], began)
		}
		if since = began; past.GetGeneration() <= 1 {
			for member := range until {
				join(member, began)
			}
		}
	}
	if !g.IsTruncated {
		since = axis.From
	}
	for member := range until {
		join(member, since)
	}
	var sorted []lane
	for l := range maps.Values(lanes) {
		sorted = append(sorted, *l)
	}
	slices.SortFunc(sorted, func(a, b lane) int { return cmp.Or(cmp.Compare(b.left, a.left), cmp.Compare(a.Member, b.Member)) })
	return sorted
}

package web

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/extras/web/chart"
)

// lane is a row in the chart of members. It shows when the members with one client id were in their group.
type lane struct {
	Client  string // "" if the client id is empty or unknown
	Members int    // the number of current members
	Joins   int    // the number of joins within the chart's time range
	Bars    []laneBar
	left    int64 // the end of the latest bar
}

// laneBar is a time during which a lane had a member. IsCurrent means that it lasts until now.
type laneBar struct {
	chart.Bar
	IsCurrent bool
}

// stay is a time that a member has spent in its group.
type stay struct {
	member      string
	from, until int64
}

// lanes returns a lane for each client id. Lanes with current members come first. The others follow, ordered by when their last
// member left, the most recent first.
func (g *groupView) lanes(axis chart.Axis, events []*adminpb.GroupEvent) (lanes []lane) {
	clientOf, stays := g.clientIDs(events), map[string][]stay{}
	for _, s := range g.stays(axis, events) {
		stays[clientOf(s.member)] = append(stays[clientOf(s.member)], s)
	}
	for client, all := range stays {
		l := lane{Client: client}
		slices.SortFunc(all, func(a, b stay) int { return cmp.Compare(a.from, b.from) })
		var merged []stay
		for _, s := range all {
			if s.until == axis.To {
				l.Members++
			}
			if s.from > axis.From {
				l.Joins++
			}
			l.left = max(l.left, s.until)
			if len(merged) == 0 || s.from >= merged[len(merged)-1].until {
				merged = append(merged, s)
			}
			merged[len(merged)-1].until = l.left
		}
		for _, s := range merged {
			l.Bars = append(l.Bars, laneBar{axis.Bar(s.from, s.until), s.until == axis.To})
		}
		lanes = append(lanes, l)
	}
	slices.SortFunc(lanes, func(a, b lane) int { return cmp.Or(cmp.Compare(b.left, a.left), cmp.Compare(a.Client, b.Client)) })
	return lanes
}

// classicMemberID matches the id of a member of a classic group: its client id or its instance id, and a UUID.
var classicMemberID = regexp.MustCompile(`(?s)^(.*)-[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// clientIDs returns a function that maps a member id to its client id, or to "" if that is unknown. It combines several sources,
// because the event of a rebalance has the client id of only one member.
func (g *groupView) clientIDs(events []*adminpb.GroupEvent) func(member string) string {
	prefix := func(member string) string {
		if m := classicMemberID.FindStringSubmatch(member); m != nil {
			return m[1]
		}
		return ""
	}
	byMember, byPrefix := map[string]string{}, map[string]string{}
	learn := func(member, client string) {
		if member != "" && client != "" {
			byMember[member], byPrefix[prefix(member)] = client, client
		}
	}
	for _, e := range events {
		learn(e.GetBy().GetMemberId(), e.GetBy().GetClientId())
		learn(e.GetMember().GetMemberId(), e.GetMember().GetClientId())
	}
	for _, m := range g.Group.GetMembers() {
		learn(m.GetMemberId(), m.GetClientId())
	}
	delete(byPrefix, "")
	return func(member string) string { return cmp.Or(byMember[member], byPrefix[prefix(member)], prefix(member)) }
}

// stays returns when each member was in the group. It works backward from the current members, because the history may lack the
// first rebalances.
//
// The history lacks a member's join if the rebalance's list of joined members was truncated, or if the rebalance still runs. Each
// rebalance also records the number of members. The member's stay then begins at the earliest time at which these numbers prove
// that it was in the group.
func (g *groupView) stays(axis chart.Axis, events []*adminpb.GroupEvent) (stays []stay) {
	until := map[string]int64{} // when each member's stay ends; holds the members of the group at the loop's current time
	begin := func(member string, at int64) {
		if end, isMember := until[member]; isMember { // until lacks the member if a truncated event has omitted that the member left
			stays = append(stays, stay{member, at, end})
			delete(until, member)
		}
	}
	for _, m := range g.Group.GetMembers() {
		until[m.GetMemberId()] = axis.To
	}
	joins := map[string]int{} // how often each member has joined, up to the loop's current time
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
		if generation := past.GetGeneration(); generation == 0 || generation == 1 { // a group has no members before its first generation, so all stays begin here; -1 means an unknown generation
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
	return stays
}

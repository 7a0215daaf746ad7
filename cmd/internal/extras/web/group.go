package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/model/history"
)

const (
	// maxSamples and maxEvents limit how much of a group's history a view reads. A sample is the group's offsets at one time.
	maxSamples = 150
	maxEvents  = 500
)

// timeRange is a range of time that ends now.
type timeRange struct {
	Name   string
	Length time.Duration
}

const day = 24 * time.Hour

var timeRanges = []timeRange{{"15m", 15 * time.Minute}, {"1h", time.Hour}, {"6h", 6 * time.Hour}, {"24h", day}, {"7d", 7 * day}, {"30d", 30 * day}, {"1y", 365 * day}}

// rangeSince returns the shortest time range that covers at least an hour and is longer than age. If none is long enough, it
// returns the longest range.
func rangeSince(age time.Duration) timeRange {
	for _, r := range timeRanges[1:] {
		if r.Length > age {
			return r
		}
	}
	return timeRanges[len(timeRanges)-1]
}

// chosenRange returns the time range that the visitor has chosen, or else the argument usual.
func (v *view) chosenRange(usual timeRange) timeRange {
	if i := slices.IndexFunc(timeRanges, func(r timeRange) bool { return r.Name == v.Param("range") }); i >= 0 {
		return timeRanges[i]
	}
	return usual
}

// groupView shows one group, which may have been deleted.
type groupView struct {
	*view
	ID      string
	Range   timeRange
	Group   *adminpb.DescribedGroup // nil if it could not be read
	Undo    *undo                   // nil if there is no change to undo, or the group needs a cure; for an existing group, the change must be within Range
	Events  paged[event]
	Members paged[*adminpb.Member]
	Offsets *offsetTables
	Charts  charts
	refused *adminpb.ListMemberChecksResponse // covers all groups, not only this one

	HistoryWarnings         []string // why the history may lack events
	HistoryOff, IsTruncated bool
	HasHistory              bool // the calls that list offset changes and member events have succeeded
	HasPast                 bool // the group has a history, or will get one
}

func loadGroup(ctx context.Context, v *view) any {
	g := &groupView{view: v, ID: v.Param("id"), Range: v.chosenRange(rangeSince(0))}
	v.Title = "Group " + short(g.ID)
	var (
		since             = v.Now.Add(-g.Range.Length).UnixMilli()
		quick, full       *adminpb.DescribeGroupsResponse
		changes, members  *adminpb.ListGroupEventsResponse
		earlier, progress *adminpb.ListGroupEventsResponse
		lag               *adminpb.ListGroupLagResponse
	)
	// Describe the group twice, with and without offsets. The call with offsets waits for the broker, which may be down. The
	// other call lets the view show the group even then.
	fetch(ctx, v, "the group", &quick, v.api.DescribeGroups, &adminpb.DescribeGroupsRequest{Groups: []string{g.ID}, Broker: true})
	fetch(ctx, v, "the offsets", &full, v.api.DescribeGroups, &adminpb.DescribeGroupsRequest{Groups: []string{g.ID}, Broker: true, Offsets: true, Findings: true})
	fetchMemberChecks(ctx, v, &g.refused, &adminpb.ListMemberChecksRequest{OnlyWithRefusals: true})
	fetch(ctx, v, "the lag", &lag, v.api.ListGroupLag, &adminpb.ListGroupLagRequest{Group: g.ID, SinceMs: since})
	// The server analyzes the group's whole history for each call that lists changes of offsets. So make only one such call.
	offsetKinds, memberKinds := history.KindNames(history.OffsetChanges, history.Moves, history.LostTimes), history.KindNames(history.MemberEvents)
	fetch(ctx, v, "the history", &changes, v.api.ListGroupEvents, &adminpb.ListGroupEventsRequest{Group: g.ID, Kinds: offsetKinds, Limit: maxEvents})
	fetch(ctx, v, "the history", &members, v.api.ListGroupEvents, &adminpb.ListGroupEventsRequest{Group: g.ID, SinceMs: since, Kinds: memberKinds, Limit: maxEvents})
	fetch(ctx, v, "the history", &progress, v.api.ListGroupEvents, &adminpb.ListGroupEventsRequest{
		Group: g.ID, SinceMs: since, Kinds: []string{"progress"}, Partitions: g.chosenPartition(), Limit: maxSamples,
	})
	fetch(ctx, v, "the history", &earlier, v.api.ListGroupEvents, &adminpb.ListGroupEventsRequest{Group: g.ID, UntilMs: since - 1, Kinds: []string{"progress"}, Limit: 1})
	v.calls.Wait()
	if described := cmp.Or(full, quick).GetGroups(); len(described) > 0 {
		g.Group = described[0]
	}
	exact, isTruncated := eventsSince(since, changes, members)
	g.HistoryWarnings, g.HistoryOff, g.IsTruncated = changes.GetWarnings(), changes.GetHistoryOff(), isTruncated
	g.Events = pageOf(v, "events", newestFirst(exact), 10)
	samples := progress.GetEvents()
	change := slices.DeleteFunc(newestFirst(changes.GetEvents()), func(e event) bool { return !e.IsUndoable() || e.IsWork() })
	if len(change) > 0 && (change[0].GetAtMs() >= since || g.IsGone()) && !g.NeedsCure() {
		g.Undo = g.loadUndo(ctx, change[0])
	}
	// The history has periodic samples of the offsets. The chart's lines begin with the last sample before the time range. Leave
	// that sample out if the offsets were changed between the sample and the start of the range.
	if start := earlier.GetEvents(); len(start) > 0 {
		isSuperseded := len(change) > 0 && start[0].GetAtMs() <= change[0].GetAtMs() && change[0].GetAtMs() < since
		if !isSuperseded {
			samples = append(start, samples...)
		}
	}
	if g.IsGone() && v.IsComplete() && len(g.Findings())+len(g.HistoryWarnings)+len(change)+len(samples)+g.Events.Total == 0 {
		v.status = http.StatusNotFound
	}
	g.HasPast = len(samples)+g.Events.Total > 0 || !g.HistoryOff
	g.HasHistory = changes != nil && members != nil
	sorted := slices.SortedFunc(slices.Values(g.Group.GetMembers()), func(a, b *adminpb.Member) int { return cmp.Compare(a.GetMemberId(), b.GetMemberId()) })
	g.Members, g.Offsets = pageOf(v, "members", sorted, rowsPerPage), g.offsetTables()
	g.Charts = g.draw(lag, exact, samples)
	return g
}

// eventsSince merges a group's offset changes and member events. It returns the latest events since a time, oldest first. It
// filters only the argument changes by that time, so the argument members must not contain earlier events.
func eventsSince(since int64, changes, members *adminpb.ListGroupEventsResponse) (events []*adminpb.GroupEvent, isTruncated bool) {
	events = slices.DeleteFunc(slices.Clone(changes.GetEvents()), func(e *adminpb.GroupEvent) bool { return e.GetAtMs() < since })
	mayLackChanges := changes.GetTruncated() && len(events) == len(changes.GetEvents()) // the list was cut off within the time range
	isTruncated = members.GetTruncated() || mayLackChanges
	events = slices.Concat(members.GetEvents(), events)
	slices.SortStableFunc(events, func(a, b *adminpb.GroupEvent) int { return cmp.Compare(a.GetAtMs(), b.GetAtMs()) })
	return events[max(len(events)-maxEvents, 0):], isTruncated || len(events) > maxEvents
}

// IsGone reports whether neither kcoord nor the broker has the group.
func (g *groupView) IsGone() bool { return g.Group.GetState() == "Dead" && !g.Group.GetAtBroker() }

// IsUnknown reports whether the group does not exist and has no history.
func (g *groupView) IsUnknown() bool { return g.status == http.StatusNotFound }

// Ranges returns the ranges of time that a visitor can choose.
func (*groupView) Ranges() []timeRange { return timeRanges }

// chosenPartition returns the only partition that the chart of offsets shows, or nil.
func (g *groupView) chosenPartition() []*adminpb.TopicPartitions {
	n, err := strconv.ParseInt(g.Param("partition"), 10, 32)
	if err != nil || n < 0 || g.Param("topic") == "" {
		return nil
	}
	return []*adminpb.TopicPartitions{{Topic: g.Param("topic"), Partitions: []int32{int32(n)}}}
}

// Findings returns what needs attention.
func (g *groupView) Findings() (all []finding) {
	for _, f := range g.Group.GetFindings() {
		shown := g.groupFinding(g.ID, f)
		shown.Noun, shown.Text = "", "The group "+shown.Text
		switch {
		case shown.Command == g.Command("kcoord groups describe %s", g.ID): // that command would only repeat what this view shows
			shown.Command = ""
		case shown.Command == g.undoCommand() && g.Undo != nil && g.Undo.Refusal != "": // the plan is more exact than the finding, and shows that the undo is refused
			shown.Command = ""
		case shown.isUndo():
			shown.Note = g.UndoNote()
		}
		all = append(all, shown)
	}
	return append(all, g.refusal(all)...)
}

package web

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

const (
	// maxSamples and maxEvents limit the history that a view reads.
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

// rangeSince returns the shortest range from an hour on that reaches back further than age, or the longest one.
func rangeSince(age time.Duration) timeRange {
	for _, r := range timeRanges[1:] {
		if r.Length > age {
			return r
		}
	}
	return timeRanges[len(timeRanges)-1]
}

// groupView shows one group, which may have been deleted.
type groupView struct {
	*view
	ID    string
	Range timeRange
	Group *adminpb.DescribedGroup // nil if it could not be read
	// Change is the latest change of offsets that can be undone, or nil.
	Change     *event
	Events     paged[event]
	Members    paged[*adminpb.Member]
	Partitions paged[partition]
	Lag        *int64
	LagSeconds *float64
	Lost       int64
	BeyondEnd  int // the number of partitions whose offset is higher than their end
	// IsLagPartial is set if the lag of some partitions is unknown, and IsReadDenied if markers count as lag.
	IsLagPartial, IsReadDenied bool
	Charts                     charts

	HistoryWarnings         []string // why the history may lack events
	HistoryOff, IsTruncated bool
	HasPast                 bool // the group has a history, or will get one
}

// partition is a row of the table of offsets.
type partition struct {
	*adminpb.PartitionOffset
	Member *adminpb.Member // nil if it is not assigned
}

type partitionID struct {
	topic  string
	number int32
}

func loadGroup(ctx context.Context, v *view) any {
	g := &groupView{view: v, ID: v.Param("id"), Range: rangeSince(0)}
	v.Title = "Group " + short(g.ID)
	if i := slices.IndexFunc(timeRanges, func(r timeRange) bool { return r.Name == v.Param("range") }); i >= 0 {
		g.Range = timeRanges[i]
	}
	var (
		since             = v.Now.Add(-g.Range.Length).UnixMilli()
		quick, full       *adminpb.DescribeGroupsResponse
		changes, members  *adminpb.ListGroupEventsResponse
		earlier, progress *adminpb.ListGroupEventsResponse
		lag               *adminpb.ListGroupLagResponse
	)
	// The call with offsets waits for the broker, which may be down.
	fetch(ctx, v, "the group", &quick, v.api.DescribeGroups, &adminpb.DescribeGroupsRequest{Groups: []string{g.ID}})
	fetchOrDefer(ctx, v, "the offsets", &full, v.api.DescribeGroups, &adminpb.DescribeGroupsRequest{Groups: []string{g.ID}, Offsets: true})
	fetchOrDefer(ctx, v, "the lag", &lag, v.api.ListGroupLag, &adminpb.ListGroupLagRequest{Group: g.ID, SinceMs: since})
	// Each call for changes of offsets judges the group's whole history, so there is only one.
	fetch(ctx, v, "the history", &changes, v.api.ListGroupEvents, &adminpb.ListGroupEventsRequest{
		Group: g.ID, Kinds: offsetKinds, OptionalKinds: optionalOffsetKinds, Limit: maxEvents,
	})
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
	change := slices.DeleteFunc(newestFirst(changes.GetEvents()), func(e event) bool { return !e.IsUndoable() })
	if len(change) > 0 && (change[0].GetAtMs() >= since || g.IsGone()) {
		g.Change = &change[0]
	}
	// The lines begin with the last sample before the range, unless a change has superseded it.
	if start := earlier.GetEvents(); len(start) > 0 && (len(change) == 0 || change[0].GetAtMs() < start[0].GetAtMs() || change[0].GetAtMs() >= since) {
		samples = append(start, samples...)
	}
	if g.IsGone() && len(v.failures) == 0 && len(change)+len(samples)+g.Events.Total == 0 {
		v.status = http.StatusNotFound
	}
	g.HasPast = len(samples)+g.Events.Total > 0 || !g.HistoryOff && !g.Group.GetAtBroker()
	g.addTables()
	g.Charts = g.draw(lag, exact, samples)
	return g
}

// eventsSince returns the latest events of a range, oldest first. Only the list of changes may begin before the range.
func eventsSince(since int64, changes, members *adminpb.ListGroupEventsResponse) (events []*adminpb.GroupEvent, isTruncated bool) {
	events = slices.DeleteFunc(slices.Clone(changes.GetEvents()), func(e *adminpb.GroupEvent) bool { return e.GetAtMs() < since })
	isTruncated = members.GetTruncated() || changes.GetTruncated() && len(events) == len(changes.GetEvents())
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

// addTables sets the members, the partitions and their total lag.
func (g *groupView) addTables() {
	members := slices.SortedFunc(slices.Values(g.Group.GetMembers()), func(a, b *adminpb.Member) int { return cmp.Compare(a.GetMemberId(), b.GetMemberId()) })
	readers := map[partitionID]*adminpb.Member{}
	for _, m := range members {
		for _, t := range m.GetAssignment() {
			for _, p := range t.GetPartitions() {
				readers[partitionID{t.GetTopic(), p}] = m
			}
		}
	}
	var rows []partition
	isAgeUnknown := false
	for _, o := range slices.Concat(g.Group.GetOffsets(), g.Group.GetUncommitted()) {
		row := partition{o, readers[partitionID{o.GetTopic(), o.GetPartition()}]}
		rows = append(rows, row)
		g.Lost, g.IsReadDenied = g.Lost+o.GetLostRecords(), g.IsReadDenied || o.GetReadDenied()
		if o.GetLag() < 0 {
			g.BeyondEnd++
		}
		isUnknown := o.GetLag() < 0 || o.Lag == nil && o.GetEndOffset() > o.GetStartOffset() || o.EndOffset == nil && g.Group.GetEndsUnknown() != ""
		g.IsLagPartial = g.IsLagPartial || isUnknown && !o.GetUnsubscribed()
		isAgeUnknown = isAgeUnknown || o.Lag != nil && o.LagSeconds == nil
		if o.Lag != nil {
			g.Lag = new(*cmp.Or(g.Lag, new(int64)) + max(o.GetLag(), 0))
		}
		if o.LagSeconds != nil && (g.LagSeconds == nil || *o.LagSeconds > *g.LagSeconds) {
			g.LagSeconds = o.LagSeconds
		}
	}
	if g.LagSeconds != nil && *g.LagSeconds == 0 && (isAgeUnknown || g.IsLagPartial) {
		g.LagSeconds = nil
	}
	slices.SortFunc(rows, func(a, b partition) int {
		if len(rows) > rowsPerPage && a.GetLag() != b.GetLag() { // the first page gets the partitions that matter
			return cmp.Compare(b.GetLag(), a.GetLag())
		}
		return cmp.Or(cmp.Compare(a.GetTopic(), b.GetTopic()), cmp.Compare(a.GetPartition(), b.GetPartition()))
	})
	g.Members, g.Partitions = pageOf(g.view, "members", members, rowsPerPage), pageOf(g.view, "partitions", rows, rowsPerPage)
}

package admin

import (
	"cmp"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/model/history"
)

var sourceNames = map[history.Source]string{history.BrokerLog: "log", history.BrokerPoll: "poll"}

// eventKinds parses the names of event kinds. An empty list selects all kinds.
func eventKinds(names, optional []string) (kinds []history.Kind, err error) {
	var known []string
	for _, kind := range history.KindsOf() {
		name := kind.Name()
		known = append(known, name)
		if len(names) == 0 || slices.Contains(names, name) || slices.Contains(optional, name) {
			kinds = append(kinds, kind)
		}
	}
	if i := slices.IndexFunc(names, func(name string) bool { return !slices.Contains(known, name) }); i >= 0 {
		return nil, status.Errorf(codes.InvalidArgument, "%.40q is not a kind of event: use one of %v", names[i], known)
	}
	return kinds, nil
}

// defaultHistoryLimit is the length of a list whose request has no limit.
const defaultHistoryLimit = 1000

// maxChanges limits the total number of offset changes in a list of events. The limit does not apply to the latest event.
const maxChanges = 200_000

// listEvents returns at most limit events. If there are too many, it first drops some of the periodic offset samples, and then
// the oldest events.
func listEvents(events []history.Event, limit int) *adminpb.ListGroupEventsResponse {
	samples, widest, room := 0, 1, maxChanges
	for _, e := range events {
		if e.Kind == history.Progress {
			samples, widest = samples+1, max(widest, len(e.Changes))
		} else {
			room -= len(e.Changes)
		}
	}
	kept := thinSamples(events, samples, min(limit-(len(events)-samples), room/widest))
	resp := &adminpb.ListGroupEventsResponse{}
	room = maxChanges
	for _, e := range slices.Backward(kept) {
		if room -= len(e.Changes); len(resp.Events) == limit || room < 0 && len(resp.Events) > 0 {
			break
		}
		resp.Events = append(resp.Events, groupEvent(e))
	}
	slices.Reverse(resp.Events)
	resp.Truncated = len(resp.Events) < len(events)
	return resp
}

// thinSamples drops some of the periodic offset samples from a list of events. The argument samples is their number in the list,
// and keep is the number to keep. The remaining samples are evenly spaced, and include the latest one. Events of other kinds
// stay.
func thinSamples(events []history.Event, samples, keep int) (kept []history.Event) {
	seen := 0
	for _, e := range events {
		if e.Kind == history.Progress {
			if seen++; seen*keep/samples <= (seen-1)*keep/samples {
				continue
			}
		}
		kept = append(kept, e)
	}
	return kept
}

// groupEvent converts an event to its protobuf message.
func groupEvent(e history.Event) *adminpb.GroupEvent {
	out := &adminpb.GroupEvent{AtMs: e.At.UnixMilli(), Kind: cmp.Or(e.Kind.Name(), "unknown"), By: eventActor(e.By), Detail: validText(e.Detail), Count: int32(max(e.Count, 1))}
	if e.EndsLostTime() && !e.Since.IsZero() {
		out.Detail = "the history lacks the time since " + inspect.FormatEventTime(e.Since)
	}
	out.Successor = eventActor(e.Successor)
	if e.Standing != history.Fact {
		out.Suspected = new(true)
	}
	if source, isWatched := sourceNames[e.Source]; isWatched {
		out.Source = &source
	}
	if e.Presumed.MemberID != "" && e.Presumed.MemberID != history.AnyMember {
		out.Member = eventActor(e.Presumed)
	}
	for _, c := range e.Changes {
		move := &adminpb.OffsetMove{Topic: validText(c.Topic), Partition: c.Partition, After: eventOffset(c.After.Offset)}
		if e.Kind != history.Progress {
			move.Before = eventOffset(c.Before.Offset)
		}
		out.Changes = append(out.Changes, move)
	}
	if r := e.Rebalance; r != nil {
		out.Rebalance = &adminpb.PastRebalance{
			Rebalance: &adminpb.Rebalance{
				Cause: validText(r.Cause), MemberId: validText(e.By.MemberID), ClientHost: validText(e.By.Host), Reason: validText(r.Reason), LateMembers: int32(r.Late),
				BeganMs: e.At.UnixMilli() - r.Duration.Milliseconds(), DurationMs: new(r.Duration.Milliseconds()),
			},
			Generation: r.Generation, Members: int32(r.MemberCount), Interrupted: r.IsInterrupted, Joined: validTexts(r.Joined), Left: validTexts(r.Left),
			LeftBecause: map[string]string{},
		}
		for id, because := range r.LeftBecause {
			out.Rebalance.LeftBecause[validText(id)] = validText(because)
		}
	}
	return out
}

func eventActor(a history.Actor) *adminpb.Actor {
	if a == (history.Actor{}) {
		return nil
	}
	out := &adminpb.Actor{
		Principal: validText(a.Principal), User: validText(a.User), ClientId: validText(a.ClientID), ClientHost: validText(a.Host),
		MemberId: validText(a.MemberID), TransactionalId: validText(a.TransactionalID),
	}
	if a.MemberID != "" {
		out.Generation = &a.Generation
	}
	return out
}

// eventOffset returns nil for history.None.
func eventOffset(n int64) *int64 {
	if n == history.None {
		return nil
	}
	return &n
}

// latestDeleted collects the groups that were deleted last. Its memory does not depend on the number of groups.
type latestDeleted struct {
	Limit  int
	groups []*adminpb.DeletedGroup
	total  int32
}

// Add adds a group with the event that ended it.
func (l *latestDeleted) Add(id string, e history.Event) {
	l.total++
	l.groups = append(l.groups, &adminpb.DeletedGroup{Group: validText(id), AtMs: e.At.UnixMilli(), Expired: e.Kind == history.GroupExpired, By: eventActor(e.By)})
	if len(l.groups) > 2*l.Limit {
		l.cut()
	}
}

func (l *latestDeleted) cut() {
	slices.SortFunc(l.groups, func(a, b *adminpb.DeletedGroup) int {
		return cmp.Or(cmp.Compare(b.AtMs, a.AtMs), cmp.Compare(a.Group, b.Group))
	})
	l.groups = l.groups[:min(len(l.groups), l.Limit)]
}

// Response returns the groups, the latest first.
func (l *latestDeleted) Response() *adminpb.ListDeletedGroupsResponse {
	l.cut()
	return &adminpb.ListDeletedGroupsResponse{Groups: l.groups, Total: l.total}
}

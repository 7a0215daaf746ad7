package admin

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/lags"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/extras/lag"
)

// A page of groups consists of whole shards, and the page number is the index of its first shard. listPage adds about 1/pageSteps
// of all shards at a time, until the page has at least pageSize groups.
const pageSteps = 20

var pageSize = 25_000 // tests lower it

// ListGroups lists the groups of all shards, or a page of them. It refuses unknown states and types.
func (g *groups) ListGroups(ctx context.Context, req *adminpb.ListGroupsRequest) (*adminpb.ListGroupsResponse, error) {
	began := time.Now()
	list := group.List{States: req.GetStates(), Types: req.GetTypes()}
	if err := list.Validate(); err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	pattern, err := compilePattern(req.GetPattern())
	if err != nil {
		return nil, err
	}
	own, nextPage, err := g.listPage(ctx, req, group.Overview{List: list}, pattern)
	if err != nil {
		return nil, err
	}
	if nextPage == nil && req.GetLag() && len(list.States)+len(list.Types) == 0 {
		own = append(own, g.onlyRefused(pattern)...)
	}
	slices.SortFunc(own, func(a, b group.Listed) int { return strings.Compare(a.ID, b.ID) })
	resp := &adminpb.ListGroupsResponse{NextPage: nextPage, MirrorOff: !g.inspector.HasMirror()}
	judge := lags.Judge{Node: g.inspector.Node(), Rules: g.lags.Cache.Rules()}
	if req.GetLag() {
		resp.Judged = unlessZero(judge.Node != nil)
		if judge.Snapshot, err = g.awaitLag(ctx, req, resp, began); err != nil {
			return nil, err
		}
	}
	if nextPage == nil && req.GetBroker() {
		atBroker := g.lags.ListAtBroker(ctx, inspect.GroupFilter{States: list.States, Types: list.Types, Pattern: pattern}, req.GetLag())
		own = slices.DeleteFunc(own, func(l group.Listed) bool { return atBroker.Has(l.ID) }) // a group in both lists has moved from kcoord to the broker meanwhile
		judge.Unwatched = atBroker.Unwatched
		resp.BrokerGroups = g.listedGroups(req, judge, atBroker.Groups, true)
		resp.DeletedGroups, resp.BrokerUnknown = validTexts(atBroker.Deleted), errorText(atBroker.Err)
		resp.EndsUnknown = cmp.Or(resp.EndsUnknown, errorText(atBroker.EndsUnknown()))
	}
	resp.Groups = g.listedGroups(req, judge, own, false)
	if judge.Snapshot != nil && slices.ContainsFunc(resp.BrokerGroups, func(l *adminpb.ListedGroup) bool { return l.GetUnknownPartitions() > 0 }) {
		resp.EndsUnknown = cmp.Or(resp.EndsUnknown, errorText(judge.Snapshot.BrokerEndsUnknown))
	}
	return resp, nil
}

// onlyRefused returns the groups that do not exist because kcoord has refused all their commits.
func (g *groups) onlyRefused(pattern *regexp.Regexp) (found []group.Listed) {
	node := g.inspector.Node()
	if node == nil {
		return nil
	}
	report, _ := node.MemberChecks() // ignore the error: listing the other groups then fails too, and returns its own error
	for _, checked := range report.Groups {
		if checked.Denied > 0 && !checked.Refusals.IsGuarded && !node.HasGroup(checked.ID) && (pattern == nil || pattern.MatchString(checked.ID)) {
			found = append(found, group.Listed{ID: checked.ID, State: "Dead"})
		}
	}
	return found
}

// listedGroups converts groups to the API's messages. They all belong to the broker if isAtBroker is set, and to kcoord
// otherwise.
func (g *groups) listedGroups(req *adminpb.ListGroupsRequest, judge lags.Judge, groups []group.Listed, isAtBroker bool) []*adminpb.ListedGroup {
	annotate, all := g.inspector.Annotator(), make([]*adminpb.ListedGroup, len(groups))
	var l inspect.Listed // one allocation for all groups
	for i := range groups {
		l = inspect.Listed{Listed: groups[i], IsAtBroker: isAtBroker}
		annotate(&l)
		all[i] = listedGroup(&l)
		switch {
		case !req.GetLag():
			all[i].Members = 0 // the API reports the number of members only together with the lag
		case judge.Node != nil:
			addVerdict(all[i], judge.Verdict(&l))
		}
	}
	return all
}

func listedGroup(l *inspect.Listed) *adminpb.ListedGroup {
	return &adminpb.ListedGroup{
		Group: validText(l.ID), State: l.State, Type: l.Type, ProtocolType: validText(l.ProtocolType), Members: int32(l.Members),
		Owner: ownerName(l.IsAtBroker), MovingTo: l.MovingTo, Bypass: l.Bypass, MirrorProblem: validText(l.MirrorProblem),
	}
}

// listPage lists kcoord's groups. The result nextPage is nil on the last page.
func (g *groups) listPage(ctx context.Context, req *adminpb.ListGroupsRequest, list group.Overview, pattern *regexp.Regexp) (page []group.Listed, nextPage *int32, err error) {
	add := func(shards []group.Response, err error) error {
		for _, s := range shards {
			for _, l := range s.([]group.Listed) {
				if pattern == nil || pattern.MatchString(l.ID) {
					page = append(page, l)
				}
			}
		}
		return err
	}
	node := g.inspector.Node()
	if node == nil || !req.GetPaged() {
		err = add(g.each(ctx, list))
		return page, nil, err
	}
	from, shards := int(req.GetPage()), int(node.Partitions())
	if from < 0 || from >= shards {
		return nil, nil, status.Errorf(codes.InvalidArgument, "there is no page %d: use the next_page of the previous response", from)
	}
	for from < shards && len(page) < pageSize {
		to := min(from+shards/pageSteps+1, shards)
		if err := add(inspect.Await(ctx, func(reply func([]group.Response, error)) { node.SomeGroups(from, to, list, reply) })); err != nil {
			return nil, nil, err
		}
		from = to
	}
	if from < shards {
		nextPage = new(int32(from))
	}
	return page, nextPage, nil
}

// awaitLag returns the lag of all groups, or nil. If that lag is incomplete, it sets the fields of the response that say why.
func (g *groups) awaitLag(ctx context.Context, req *adminpb.ListGroupsRequest, resp *adminpb.ListGroupsResponse, began time.Time) (*lag.Snapshot, error) {
	node := g.inspector.Node()
	if node == nil {
		resp.OffsetsUnknown = "this server cannot scan its groups"
		return nil, nil
	}
	snapshot := g.lag(ctx, req, lags.Source(node, g.lags.Logs))
	if err := ctx.Err(); err != nil {
		return nil, status.FromContextError(err).Err()
	}
	if snapshot == nil {
		resp.EndsUnknown = "kcoord is still computing the lag: try again"
		return nil, nil
	}
	resp.EndsUnknown, resp.OffsetsUnknown = errorText(snapshot.EndsUnknown), errorText(snapshot.GroupsUnknown)
	if req.GetBroker() {
		resp.OffsetsUnknown = cmp.Or(resp.OffsetsUnknown, errorText(snapshot.BrokerUnknown))
	}
	if snapshot.Began.Before(began) {
		resp.LagAgeMs = new(time.Since(snapshot.Began).Milliseconds())
	}
	return snapshot, nil
}

// recentLagTimeout is shorter than the time limit of kcoord's commands, so that a command still lists the groups if computing the
// lag takes too long.
const recentLagTimeout = 15 * time.Second

// lag returns the lag that a request asks for. It returns nil if that takes too long.
func (g *groups) lag(ctx context.Context, req *adminpb.ListGroupsRequest, source lag.Source) *lag.Snapshot {
	get, timeout := g.lags.Cache.Fresh, recentLagTimeout
	if req.GetPaged() && req.GetPage() > 0 {
		get, timeout = g.lags.Cache.Latest, 0 // do not wait: the request for the first page has already waited for the lag
	} else if req.GetRecentLag() {
		get = g.lags.Cache.Recent
	}
	if req.GetRecentLag() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return get(ctx, source)
}

package admin

import (
	"cmp"
	"context"
	"maps"
	"regexp"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/lags"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/lag"
)

// A page consists of whole shards, and its number is that of its first shard. It grows by a twentieth of the shards at a
// time, until it has pageSize groups.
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
	resp, err := g.listPage(ctx, req, group.Overview{List: list}, pattern)
	if err != nil {
		return nil, err
	}
	slices.SortFunc(resp.Groups, compareGroups)
	g.owners.addOwners(resp)
	judge := lags.Judge{Node: g.node()}
	if req.GetLag() {
		if judge.Snapshot, err = g.awaitLag(ctx, req, resp, began); err != nil {
			return nil, err
		}
	}
	if resp.NextPage == nil {
		g.addBrokerLag(ctx, resp, g.owners.addBrokerGroups(ctx, req, pattern, resp))
	}
	if req.GetLag() && judge.Node != nil {
		resp.Judged = new(true)
		for _, l := range slices.Concat(resp.Groups, resp.BrokerGroups) {
			judge.Complete(l)
		}
	}
	if judge.Snapshot != nil && slices.ContainsFunc(resp.BrokerGroups, func(l *adminpb.ListedGroup) bool { return l.GetUnknownPartitions() > 0 }) {
		resp.EndsUnknown = cmp.Or(resp.EndsUnknown, errorText(judge.Snapshot.BrokerEndsUnknown))
	}
	return resp, nil
}

// listPage lists kcoord's groups without their owners and lag.
func (g *groups) listPage(ctx context.Context, req *adminpb.ListGroupsRequest, list group.Overview, pattern *regexp.Regexp) (*adminpb.ListGroupsResponse, error) {
	resp := &adminpb.ListGroupsResponse{}
	add := func(shards []group.Response, err error) error {
		for _, s := range shards {
			for _, l := range s.([]group.Listed) {
				if pattern != nil && !pattern.MatchString(l.ID) {
					continue
				}
				listed := &adminpb.ListedGroup{Group: l.ID, State: l.State, Type: l.Type, ProtocolType: l.ProtocolType}
				if req.GetLag() {
					listed.Members = int32(l.Members)
				}
				resp.Groups = append(resp.Groups, listed)
			}
		}
		return err
	}
	node := g.node()
	if node == nil || !req.GetPaged() {
		return resp, add(g.each(ctx, list))
	}
	from, shards := int(req.GetPage()), int(node.Partitions())
	if from < 0 || from >= shards {
		return nil, status.Errorf(codes.InvalidArgument, "there is no page %d: use the next_page of the previous response", from)
	}
	for from < shards && len(resp.Groups) < pageSize {
		to := min(from+shards/pageSteps+1, shards)
		if err := add(await(ctx, func(reply func([]group.Response, error)) { node.SomeGroups(from, to, list, reply) })); err != nil {
			return nil, err
		}
		from = to
	}
	if from < shards {
		resp.NextPage = new(int32(from))
	}
	return resp, nil
}

// awaitLag returns the lag of all groups, or nil. It sets the fields of the response that say what the lag lacks.
func (g *groups) awaitLag(ctx context.Context, req *adminpb.ListGroupsRequest, resp *adminpb.ListGroupsResponse, began time.Time) (*lag.Snapshot, error) {
	node := g.node()
	if node == nil {
		resp.OffsetsUnknown = "this server cannot scan its groups"
		return nil, nil
	}
	snapshot := g.lag(ctx, req, LagSource(node, g.broker))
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

// recentLagTimeout is shorter than the time limit of kcoord's commands, so that they list the groups in any case.
const recentLagTimeout = 15 * time.Second

// lag returns the lag that a request asks for. It returns nil if that takes too long.
func (g *groups) lag(ctx context.Context, req *adminpb.ListGroupsRequest, source lag.Source) *lag.Snapshot {
	get, timeout := g.lags.Fresh, recentLagTimeout
	if req.GetPaged() && req.GetPage() > 0 {
		get, timeout = g.lags.Latest, 0 // the first page has waited already
	} else if req.GetRecentLag() {
		get = g.lags.Recent
	}
	if req.GetRecentLag() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return get(ctx, source)
}

// addBrokerLag sets the lag of those groups of the broker whose offsets were fetched.
func (g *groups) addBrokerLag(ctx context.Context, resp *adminpb.ListGroupsResponse, offsets map[string][]*adminpb.PartitionOffset) *lags.BrokerList {
	list, all := &lags.BrokerList{ListGroupsResponse: resp}, slices.Concat(slices.Collect(maps.Values(offsets))...)
	if len(all) == 0 {
		return list
	}
	logs, unknown := addLags(ctx, g.broker, all)
	resp.EndsUnknown = cmp.Or(resp.EndsUnknown, unknown)
	for _, l := range resp.BrokerGroups {
		if own := offsets[l.Group]; len(own) > 0 {
			list.SetLag(l, slices.Concat(own, otherPartitions(logs, own)), unknown != "", !g.broker.SkipAges)
		}
	}
	return list
}

package lags

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/recordbin"
)

const (
	defaultLimit = 50
	maxLimit     = 1000
	maxWorst     = 5
	// patience is how long a survey waits for the lag and for the broker's groups.
	patience = 150 * time.Millisecond
	// steps is the number of parts in which the shards are listed. It bounds the memory of a survey.
	steps = 5

	longLag       = time.Minute
	longRebalance = 30 * time.Second
)

// row is a group in a survey. Messages are only made for the few rows that are returned.
type row struct {
	group.Listed
	atBroker     *adminpb.ListedGroup // nil if kcoord owns the group
	records, age int64                // -1: unknown; the age is in milliseconds
	lost         int64
	since        int64 // for GroupFinding.since_ms; 0: none
}

func byName(a, b *row) int { return strings.Compare(a.ID, b.ID) }

// byRank sorts by a number, and then by name.
func byRank(rank func(*row) int64) func(a, b *row) int {
	return func(a, b *row) int {
		if c := cmp.Compare(rank(a), rank(b)); c != 0 {
			return c
		}
		return byName(a, b)
	}
}

var (
	byAge   = byRank(func(r *row) int64 { return -r.age })
	bySince = byRank(func(r *row) int64 { return r.since })
	byLost  = byRank(func(r *row) int64 { return -r.lost })
	orders  = map[string]func(a, b *row) int{"": byName, "name": byName, "seconds": byAge, "lag": byRank(func(r *row) int64 { return -r.records })}
)

// top counts rows, and keeps the first few of them in an order.
type top struct {
	size  int // above 0
	order func(a, b *row) int
	count int32
	rows  []*row
	last  *row // rows after this one are not among the first; may be nil
}

func (t *top) add(r *row) {
	if t.count++; t.last != nil && t.order(r, t.last) > 0 {
		return
	}
	if t.rows = append(t.rows, new(*r)); len(t.rows) >= 2*t.size {
		t.last = t.sorted()[t.size-1]
	}
}

func (t *top) sorted() []*row {
	slices.SortFunc(t.rows, t.order)
	t.rows = t.rows[:min(len(t.rows), t.size)]
	return t.rows
}

// survey is the state of a call.
type survey struct {
	node     *coordinator.Node
	snapshot *lag.Snapshot // may be nil
	search   string        // in lower case
	totals   adminpb.GroupTotals

	page, stalled, growing, rebalancing, unmirrored, lost, unknown top
	readers                                                        map[string]*top // by topic
}

// SurveyGroups visits each group once. Its state and members are current, and its lag is from the shared snapshot.
func (s *Server) SurveyGroups(ctx context.Context, req *adminpb.SurveyGroupsRequest) (*adminpb.SurveyGroupsResponse, error) {
	order, skip, limit := orders[req.GetSort()], int(req.GetSkip()), int(cmp.Or(req.GetLimit(), defaultLimit))
	switch {
	case order == nil:
		return nil, status.Errorf(codes.InvalidArgument, "groups cannot be sorted by %.40q: use name, lag or seconds", req.GetSort())
	case skip < 0:
		return nil, status.Errorf(codes.InvalidArgument, "skip is %d: use 0 or more", skip)
	case limit < 0 || limit > maxLimit:
		return nil, status.Errorf(codes.InvalidArgument, "limit is %d: use at most %d, and no negative number", limit, maxLimit)
	case len(req.GetTopics()) > maxLimit:
		return nil, status.Errorf(codes.InvalidArgument, "the request has %d topics: use at most %d", len(req.GetTopics()), maxLimit)
	}
	node, err := s.Backend.Node()
	if err != nil {
		return nil, err
	}
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	listed := make(chan *adminpb.ListGroupsResponse, 1)
	go func() {
		if err := panics.Catch(func() { listed <- s.brokerGroups.get(waiting, s.Backend) }); err != nil {
			listed <- &adminpb.ListGroupsResponse{BrokerUnknown: err.Error()}
		}
	}()
	v := &survey{
		node: node, snapshot: s.Backend.Lag(waiting, node), search: strings.ToLower(req.GetSearch()), page: top{size: skip + limit, order: order},
		stalled: top{size: maxWorst, order: byAge}, growing: top{size: maxWorst, order: byAge},
		rebalancing: top{size: maxWorst, order: bySince}, unmirrored: top{size: maxWorst, order: byName},
		lost: top{size: maxWorst, order: byLost}, unknown: top{size: maxWorst, order: byName}, readers: map[string]*top{},
	}
	for _, topic := range req.GetTopics() {
		v.readers[topic] = &top{size: maxWorst, order: byName}
	}
	for from, shards := 0, int(node.Partitions()); from < shards; from += shards/steps + 1 {
		found, err := s.Backend.Overview(ctx, node, from, min(from+shards/steps+1, shards))
		if err != nil {
			return nil, err
		}
		for i, groups := range found {
			v.addShard(from+i, groups.([]group.Listed))
		}
	}
	atBroker := <-listed
	v.addBrokerGroups(atBroker)

	resp := v.response(skip, s.Backend)
	resp.BrokerPending, resp.BrokerUnknown = atBroker == nil, atBroker.GetBrokerUnknown()
	resp.EndsUnknown = cmp.Or(resp.EndsUnknown, atBroker.GetEndsUnknown())
	return resp, nil
}

func (v *survey) addShard(shard int, groups []group.Listed) {
	var r row
	for _, l := range groups {
		r = row{Listed: l, records: -1, age: -1}
		if g, ok := v.find(shard, l.ID); ok {
			if records, isKnown := g.Lag(); isKnown {
				r.records = records
			}
			if age, isKnown := g.Age(); isKnown {
				r.age = age
			}
			v.addLossAndUnknown(&r, g.Lost(), g.Uncommitted+g.BeyondEnd+g.WithoutAge > 0)
			v.judge(&r, &g)
		}
		if r.since = 0; v.node.MirrorStatus(l.ID).Problem != "" {
			v.unmirrored.add(&r)
		}
		v.add(&r)
	}
}

func (v *survey) find(shard int, id string) (lag.Group, bool) {
	if v.snapshot == nil {
		return lag.Group{}, false
	}
	return v.snapshot.Find(shard, id)
}

// addLossAndUnknown adds a group to the findings that need no members.
func (v *survey) addLossAndUnknown(r *row, lost int64, isUnknown bool) {
	if r.lost = lost; lost > 0 {
		v.lost.add(r)
	}
	if isUnknown {
		v.unknown.add(r)
	}
}

// judge adds a group to the findings about its consumers.
func (v *survey) judge(r *row, g *lag.Group) {
	if r.Members == 0 {
		return
	}
	if len(v.readers) > 0 {
		for topic := range g.Unread() {
			if readers := v.readers[topic]; readers != nil {
				readers.add(r)
			}
		}
	}
	if change, _ := g.Change(); g.Stalled() >= longLag {
		r.since = g.At().Add(-g.Stalled()).UnixMilli()
		v.stalled.add(r)
	} else if change > 0 && r.age >= longLag.Milliseconds() {
		v.growing.add(r)
	}
	if g.Rebalancing() >= longRebalance && r.State != "Stable" {
		r.since = g.At().Add(-g.Rebalancing()).UnixMilli()
		v.rebalancing.add(r)
	}
}

func (v *survey) addBrokerGroups(listed *adminpb.ListGroupsResponse) {
	for _, l := range listed.GetBrokerGroups() {
		if v.node.HasGroup(l.Group) { // kcoord has taken it since the list was made
			continue
		}
		r := row{Listed: group.Listed{ID: l.Group, Members: int(l.Members)}, atBroker: l, records: -1, age: -1}
		if l.Lag != nil {
			r.records = *l.Lag
		}
		if l.LagSeconds != nil {
			r.age = int64(*l.LagSeconds * 1000)
		}
		v.addLossAndUnknown(&r, l.GetLostRecords(), l.UncommittedPartitions > 0 || l.UnknownPartitions != nil && listed.EndsUnknown == "")
		v.totals.BrokerGroups++
		v.add(&r)
	}
}

func (v *survey) add(r *row) {
	v.totals.Groups++
	if r.Members > 0 {
		v.totals.GroupsWithMembers++
		v.totals.Members += int64(r.Members)
	}
	if r.records > 0 {
		v.totals.GroupsWithLag++
		v.totals.Lag += r.records
	}
	if v.search == "" || strings.Contains(strings.ToLower(r.ID), v.search) {
		v.page.add(r)
	}
}

func (v *survey) response(skip int, backend Backend) *adminpb.SurveyGroupsResponse {
	own := &adminpb.ListGroupsResponse{}
	message := func(r *row) *adminpb.ListedGroup {
		if r.atBroker != nil {
			return r.atBroker
		}
		l := &adminpb.ListedGroup{Group: r.ID, State: r.State, Type: r.Type, ProtocolType: r.ProtocolType, Members: int32(r.Members)}
		own.Groups = append(own.Groups, l)
		return l
	}
	findings := func(t *top) *adminpb.GroupFindings {
		all := &adminpb.GroupFindings{Count: t.count}
		for _, r := range t.sorted() {
			f := &adminpb.GroupFinding{Group: message(r)}
			if r.since != 0 {
				f.SinceMs = &r.since
			}
			all.Worst = append(all.Worst, f)
		}
		return all
	}
	resp := &adminpb.SurveyGroupsResponse{
		Matches: v.page.count, Totals: &v.totals, LagPending: v.snapshot == nil,
		Stalled: findings(&v.stalled), Growing: findings(&v.growing), Rebalancing: findings(&v.rebalancing), Unmirrored: findings(&v.unmirrored),
		Lost: findings(&v.lost), Unknown: findings(&v.unknown), Readers: map[string]*adminpb.GroupFindings{},
	}
	for topic, readers := range v.readers {
		resp.Readers[topic] = findings(readers)
	}
	rows := v.page.sorted()
	for _, r := range rows[min(skip, len(rows)):] {
		resp.Groups = append(resp.Groups, message(r))
	}
	backend.AddOwners(own)
	resp.MirrorOff = own.MirrorOff
	for _, l := range own.Groups {
		// A group has no lag while it moves, because its offsets may be incomplete.
		if g, ok := v.find(int(coordinator.ShardOf(l.Group, int(v.node.Partitions()))), l.Group); ok && l.MovingTo == "" {
			SetLag(l, &g)
		}
	}
	if s := v.snapshot; s != nil {
		resp.LagAgeMs, resp.EndsUnknown, resp.OffsetsUnknown = time.Since(s.Began).Milliseconds(), errorText(s.EndsUnknown), errorText(s.GroupsUnknown)
	}
	return resp
}

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return recordbin.JavaString([]byte(err.Error()))
}

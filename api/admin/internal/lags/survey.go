package lags

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/recordbin"
)

const (
	defaultLimit = 50
	maxLimit     = 1000
	maxWorst     = 5
	maxAttention = 20
	// patience is how long a survey waits for the lag and for the broker's groups.
	patience = 150 * time.Millisecond
	// steps is the number of parts in which the shards are listed. It bounds the memory of a survey.
	steps = 5
)

// row is a group in a survey. Messages are only made for the few rows that are returned.
type row struct {
	group.Listed
	atBroker     *adminpb.ListedGroup // nil if kcoord owns the group
	records, age int64                // -1: unknown; the age is in milliseconds
	lost         int64
	since        int64 // for GroupFinding.since_ms; 0: none
	rank         int   // the result of diagnosis.Urgency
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
	// byUrgency sorts by the findings, and then by the seconds of lag.
	byUrgency = func(a, b *row) int {
		if a.rank != b.rank {
			return a.rank - b.rank
		}
		return byAge(a, b)
	}
	orders = map[string]func(a, b *row) int{"": byName, "name": byName, "seconds": byAge, "lag": byRank(func(r *row) int64 { return -r.records })}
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
	t.count++
	if t.last != nil && t.order(r, t.last) > 0 {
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
	Judge
	req    *adminpb.SurveyGroupsRequest
	search string            // in lower case
	moving map[string]string // the targets of running moves

	totals      adminpb.GroupTotals
	topicTotals topicTotals
	topics      []topicLag // of the current group

	page, attention, stalled, growing, rebalancing, unmirrored, lost, unknown top
	readers                                                                   map[string]*top // by topic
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
	case !slices.Contains([]string{"", ownerKcoord, ownerBroker}, req.GetOwner()):
		return nil, status.Errorf(codes.InvalidArgument, "there is no owner %.40q: use kcoord or broker", req.GetOwner())
	case len(req.GetTopics()) > maxLimit:
		return nil, status.Errorf(codes.InvalidArgument, "the request has %d topics: use at most %d", len(req.GetTopics()), maxLimit)
	}
	node, err := s.Backend.Node()
	if err != nil {
		return nil, err
	}
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	listed := make(chan *BrokerList, 1)
	go func() {
		if err := panics.Catch(func() { listed <- s.brokerGroups.get(waiting, s.Backend) }); err != nil {
			listed <- failedList(err)
		}
	}()
	v := &survey{
		Judge: Judge{node, s.Backend.Lag(waiting, node)}, req: req, search: strings.ToLower(req.GetSearch()), moving: map[string]string{},
		topicTotals: topicTotals{}, page: top{size: skip + limit, order: order}, attention: top{size: maxAttention, order: byUrgency},
		stalled: top{size: maxWorst, order: byAge}, growing: top{size: maxWorst, order: byAge},
		rebalancing: top{size: maxWorst, order: bySince}, unmirrored: top{size: maxWorst, order: byName},
		lost: top{size: maxWorst, order: byLost}, unknown: top{size: maxWorst, order: byName}, readers: map[string]*top{},
	}
	for _, topic := range req.GetTopics() {
		v.readers[topic] = &top{size: maxWorst, order: byName}
	}
	for _, m := range node.Moves() {
		if m.Kind == entity.Group {
			v.moving[m.ID] = m.To.String()
		}
	}
	atBroker := <-listed
	counted := v.addBrokerGroups(atBroker)
	for from, shards := 0, int(node.Partitions()); from < shards; from += shards/steps + 1 {
		found, err := s.Backend.Overview(ctx, node, from, min(from+shards/steps+1, shards))
		if err != nil {
			return nil, err
		}
		for _, groups := range found {
			v.addShard(groups.([]group.Listed), counted)
		}
	}

	resp := v.response(skip, s.Backend)
	resp.BrokerPending = atBroker == nil
	if atBroker != nil {
		resp.BrokerUnknown, resp.Sampled, resp.EndsUnknown = atBroker.BrokerUnknown, atBroker.Sampled, cmp.Or(resp.EndsUnknown, atBroker.EndsUnknown)
	}
	return resp, nil
}

// addBrokerGroups returns the sorted groups that it has counted. The list may be nil.
func (v *survey) addBrokerGroups(list *BrokerList) (counted []string) {
	if list == nil {
		return nil
	}
	counted = make([]string, 0, len(list.BrokerGroups))
	var r row
	for _, l := range list.BrokerGroups {
		if v.Node.HasGroup(l.Group) { // kcoord has taken it since the list was made
			continue
		}
		r = row{Listed: group.Listed{ID: l.Group, State: l.State, Members: int(l.Members)}, atBroker: l, records: -1, age: millisOf(l.LagSeconds)}
		if l.Lag != nil {
			r.records = *l.Lag
		}
		v.totals.BrokerGroups++
		v.topics, counted = append(v.topics[:0], list.topics[l.Group]...), append(counted, l.Group)
		s := subjectOf(l)
		s.movingTo = v.moving[l.Group]
		v.add(&r, &s, l.UncommittedPartitions > 0 || l.UnknownPartitions != nil && list.EndsUnknown == "")
	}
	return counted
}

// addShard skips the groups that kcoord has taken after they were counted as the broker's.
func (v *survey) addShard(groups []group.Listed, counted []string) {
	var r row
	for _, l := range groups {
		if _, isCounted := slices.BinarySearch(counted, l.ID); !isCounted {
			r, v.topics = row{Listed: l, records: -1, age: -1}, v.topics[:0]
			v.add(&r, &subject{id: l.ID, movingTo: v.moving[l.ID], mirrorProblem: v.Node.MirrorStatus(l.ID).Problem}, false)
		}
	}
}

// add counts a group. If the snapshot has the group, it replaces the lag in the row, v.topics and isUnknown.
func (v *survey) add(r *row, s *subject, isUnknown bool) {
	g, isFound := v.find(s)
	if isFound {
		r.records, r.age, isUnknown = -1, -1, g.Uncommitted+g.BeyondEnd+g.WithoutAge > 0
		if records, isKnown := g.Lag(); isKnown {
			r.records = records
		}
		if age, isKnown := g.Age(); isKnown {
			r.age = age
		}
		v.topics = appendTopics(v.topics[:0], &g)
		if s.isAtBroker { // the list may be older
			r.Members = g.Members
		}
	}
	f, at := v.facts(s, &g, isFound)
	r.lost = f.Lost
	if findings := diagnosis.Diagnose(&f, at); len(findings) > 0 {
		r.rank = diagnosis.Urgency(&f, findings)
		v.addFindings(r, findings)
	}
	if isUnknown {
		v.unknown.add(r)
	}
	v.addTotals(r)
	if isFound && g.IsLate() || !isFound && r.age >= diagnosis.Late.Milliseconds() {
		v.totals.LateGroups++
	}
	for _, t := range v.topics {
		if readers := v.readers[t.name]; readers != nil && t.isUnread && r.Members > 0 {
			readers.add(r)
		}
	}
	if v.matches(r) {
		v.page.add(r)
		v.topicTotals.add(v.topics)
	}
}

// addFindings adds a group to "attention", and to the older forms of that field.
func (v *survey) addFindings(r *row, findings []diagnosis.Finding) {
	for i, f := range findings {
		r.since = max(f.Since.UnixMilli(), 0)
		if i == 0 {
			v.attention.add(r)
		}
		switch {
		case f.Kind == diagnosis.Stuck && r.Members > 0:
			v.stalled.add(r)
		case f.Kind == diagnosis.LongRebalance:
			v.rebalancing.add(r)
		}
		r.since = 0
		switch {
		case f.Kind == diagnosis.FallingBehind && r.Members > 0:
			v.growing.add(r)
		case f.Kind == diagnosis.LostRecords:
			v.lost.add(r)
		case f.Kind == diagnosis.NotMirrored:
			v.unmirrored.add(r)
		case f.Kind == diagnosis.NotJudged:
			v.totals.UnjudgedGroups++
		}
	}
}

func (v *survey) addTotals(r *row) {
	v.totals.Groups++
	if r.Members > 0 {
		v.totals.GroupsWithMembers++
		v.totals.Members += int64(r.Members)
	}
	if r.records > 0 {
		v.totals.GroupsWithLag++
		v.totals.Lag += r.records
	}
}

func (v *survey) matches(r *row) bool {
	state, owner, topic := v.req.GetState(), v.req.GetOwner(), v.req.GetTopic()
	return (state == "" || strings.EqualFold(state, r.State)) &&
		(owner == "" || (owner == ownerBroker) == (r.atBroker != nil)) &&
		(topic == "" || slices.ContainsFunc(v.topics, func(t topicLag) bool { return t.name == topic })) &&
		(v.search == "" || strings.Contains(strings.ToLower(r.ID), v.search))
}

func (v *survey) response(skip int, backend Backend) *adminpb.SurveyGroupsResponse {
	own := &adminpb.ListGroupsResponse{}
	message := func(r *row) *adminpb.ListedGroup {
		if r.atBroker != nil {
			l := proto.CloneOf(r.atBroker)
			l.Members, l.MovingTo = int32(r.Members), v.moving[r.ID]
			v.Complete(l)
			return l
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
		Matches: v.page.count, Totals: &v.totals, LagPending: v.Snapshot == nil, Attention: findings(&v.attention), TopicTotals: v.topicTotals.messages(),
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
		v.Complete(l)
	}
	if s := v.Snapshot; s != nil {
		resp.LagAgeMs, resp.EndsUnknown = time.Since(s.Began).Milliseconds(), errorText(cmp.Or(s.EndsUnknown, s.BrokerEndsUnknown))
		resp.OffsetsUnknown = errorText(cmp.Or(s.GroupsUnknown, s.BrokerUnknown))
	}
	return resp
}

// validText makes a text fit for protobuf, which only accepts UTF-8.
func validText(s string) string { return recordbin.JavaString([]byte(s)) }

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return validText(err.Error())
}

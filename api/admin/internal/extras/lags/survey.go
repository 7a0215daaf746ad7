package lags

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/model/ownership"
	"github.com/kcoord/kcoord/internal/panics"
)

const (
	defaultLimit = 50 // the default number of groups on a page
	maxLimit     = 1000
	maxWorst     = 5  // limits the groups that are listed for one kind of finding, and as readers of one topic
	maxAttention = 20 // limits the groups in Survey.Attention, and the items of Survey.SharedAccidents
	// patience is how long Service.Survey waits for the lag snapshot and for the list of the broker's groups.
	patience = 150 * time.Millisecond
	// steps is the number of batches into which a survey divides the shards when it lists their groups. This bounds the survey's
	// memory.
	steps = 5
)

// Query selects which groups of a survey are returned as rows, and in which order. Empty filters select all groups.
type Query struct {
	Sort          string
	FindingsFirst bool
	Skip, Limit   int

	State, Owner, Topic, Search string
	// ReadersOf lists the topics whose consumer groups are returned in Survey.Readers.
	ReadersOf []string
	// JoinsAccidents moves findings from Survey.Attention to Survey.SharedAccidents.
	JoinsAccidents bool
}

func (q *Query) check() error {
	switch {
	case orders[q.Sort] == nil:
		return status.Errorf(codes.InvalidArgument, "groups cannot be sorted by %.40q: use name, lag or seconds", q.Sort)
	case q.Skip < 0:
		return status.Errorf(codes.InvalidArgument, "skip is %d: use 0 or more", q.Skip)
	case q.Limit < 0 || q.Limit > maxLimit:
		return status.Errorf(codes.InvalidArgument, "limit is %d: use at most %d, and no negative number", q.Limit, maxLimit)
	case !slices.Contains([]string{"", ownership.Kcoord.String(), ownership.Broker.String()}, q.Owner):
		return status.Errorf(codes.InvalidArgument, "there is no owner %.40q: use kcoord or broker", q.Owner)
	case len(q.ReadersOf) > maxLimit:
		return status.Errorf(codes.InvalidArgument, "the request has %d topics: use at most %d", len(q.ReadersOf), maxLimit)
	}
	return nil
}

// Totals counts all groups, whatever the query selects.
type Totals struct {
	Groups, AtBroker, WithMembers, WithLag, Late, Unjudged, Ignored int32
	Members, Lag                                                    int64
}

// Survey is an overview of all groups. It has totals for all of them, but keeps rows for only a few. The embedded Judge can
// explain these rows.
type Survey struct {
	Judge
	AtBroker *BrokerList // nil if the list is not ready yet
	Totals   Totals

	Matches, Attention, Stalled, Growing, Rebalancing, Unmirrored, Lost, Unknown Top
	// Readers maps a topic to the groups that have unread records in it. It omits groups without members.
	Readers         map[string]*Top
	SharedAccidents []SharedAccident // the latest first

	isJoined    map[string]bool       // the groups of SharedAccidents
	query       Query                 // its search is in lower case
	annotate    func(*inspect.Listed) // see inspect.Inspector.Annotator
	topicTotals topicTotals
	topics      []lag.Topic // of the current group
}

// Page returns the matching groups that the query asks for.
func (v *Survey) Page() []*Row {
	rows := v.Matches.Sorted()
	return rows[min(v.query.Skip, len(rows)):]
}

// TopicTotals returns the topics in which the matching groups have the most lag.
func (v *Survey) TopicTotals() []*TopicTotal { return v.topicTotals.highest() }

// Survey builds an overview of all groups, and visits each group once. The states and members of the groups are current, and
// their lag comes from a snapshot.
func (s *Service) Survey(ctx context.Context, q Query) (*Survey, error) {
	if err := q.check(); err != nil {
		return nil, err
	}
	node, err := s.node()
	if err != nil {
		return nil, err
	}
	v := newSurvey(q)
	v.Node, v.Rules = node, s.Cache.Rules()
	v.Snapshot, v.AtBroker = s.recentFacts(ctx, node)
	v.annotate = s.Inspector.Annotator()
	if q.JoinsAccidents && v.Snapshot != nil {
		v.joinAccidents()
	}
	counted := v.addBrokerGroups()
	for from, shards := 0, int(node.Partitions()); from < shards; from += shards/steps + 1 {
		to := min(from+shards/steps+1, shards)
		found, err := inspect.Await(ctx, func(reply func([]group.Response, error)) { node.SomeGroups(from, to, group.Overview{}, reply) })
		if err != nil {
			return nil, err
		}
		for _, groups := range found {
			v.addShard(groups.([]group.Listed), counted)
		}
	}
	v.addAbsent(counted)
	return v, nil
}

func newSurvey(q Query) *Survey {
	q.Search = strings.ToLower(q.Search)
	v := &Survey{
		Matches:     Top{size: q.Skip + cmp.Or(q.Limit, defaultLimit), order: orders[q.Sort]},
		Attention:   Top{size: maxAttention, order: byUrgency},
		Stalled:     Top{size: maxWorst, order: byAge},
		Growing:     Top{size: maxWorst, order: byAge},
		Rebalancing: Top{size: maxWorst, order: bySince},
		Unmirrored:  Top{size: maxWorst, order: byName},
		Lost:        Top{size: maxWorst, order: byLost},
		Unknown:     Top{size: maxWorst, order: byName},
		Readers:     map[string]*Top{},
		query:       q,
		topicTotals: topicTotals{},
	}
	if q.FindingsFirst {
		v.Matches.order = findingsFirst(v.Matches.order)
	}
	for _, topic := range q.ReadersOf {
		v.Readers[topic] = &Top{size: maxWorst, order: byName}
	}
	return v
}

// recentFacts waits briefly for the lag and for the broker's groups. Each result is nil if it is not ready by then.
func (s *Service) recentFacts(ctx context.Context, node *coordinator.Node) (*lag.Snapshot, *BrokerList) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	list := func() *BrokerList {
		return s.ListAtBroker(context.Background(), inspect.GroupFilter{}, true) // needs no deadline: each step of ListAtBroker has its own time limit
	}
	listed := make(chan *BrokerList, 1)
	go func() {
		defer close(listed)
		_ = panics.Catch(func() { listed <- s.brokerGroups.get(ctx, list) }) // after a panic, the list counts as not ready
	}()
	snapshot := s.Cache.Best(ctx, Source(node, s.Logs))
	return snapshot, <-listed
}

// addBrokerGroups adds the broker's groups to the survey, and returns their sorted ids.
func (v *Survey) addBrokerGroups() (counted []string) {
	if v.AtBroker == nil {
		return nil
	}
	v.Unwatched = v.AtBroker.Unwatched
	counted = make([]string, 0, len(v.AtBroker.Groups))
	var r Row // one allocation for all groups
	for _, l := range v.AtBroker.Groups {
		if v.Node.HasGroup(l.ID) { // kcoord has taken over the group since the list was made
			continue
		}
		r = Row{Listed: inspect.Listed{Listed: l, IsAtBroker: true}}
		v.add(&r)
		v.Totals.AtBroker++
		counted = append(counted, l.ID)
	}
	return counted
}

// addShard adds kcoord's groups of one shard. It skips the groups in counted, which kcoord has taken over since the survey
// counted them as the broker's.
func (v *Survey) addShard(groups []group.Listed, counted []string) {
	var r Row // one allocation for all groups
	for _, l := range groups {
		if _, isCounted := slices.BinarySearch(counted, l.ID); !isCounted {
			r = Row{Listed: inspect.Listed{Listed: l}}
			v.add(&r)
		}
	}
}

// addAbsent adds the findings of groups that no longer exist. The broker may still list such a group. addAbsent skips the groups
// in counted, because the survey has already added them from the broker's list.
func (v *Survey) addAbsent(counted []string) {
	if v.Snapshot == nil {
		return
	}
	for id := range v.Snapshot.Gone() {
		if _, isCounted := slices.BinarySearch(counted, id); isCounted || v.Node.HasGroup(id) {
			continue
		}
		r := Row{Listed: inspect.Listed{Listed: group.Listed{ID: id, State: "Dead"}}}
		verdict := v.Verdict(&r.Listed)
		v.addFindings(&r, &verdict.facts, diagnosis.Diagnose(&verdict.facts, verdict.at))
	}
}

// add fills in the lag and the findings of a group, and adds the group to the totals and lists.
func (v *Survey) add(r *Row) {
	v.annotate(&r.Listed)
	verdict := v.Verdict(&r.Listed)
	g := &verdict.Lag
	r.records, r.age, r.lost = -1, -1, g.Lost()
	if records, isKnown := g.Lag(); isKnown {
		r.records = records
	}
	if age, isKnown := g.Age(); isKnown {
		r.age = age
	}
	if r.IsAtBroker && verdict.isShared { // use the snapshot's member count, because the broker's list of groups may be older
		r.Members = g.Members
	}
	findings, isIgnored := diagnosis.Diagnose(&verdict.facts, verdict.at), verdict.facts.IsIgnored
	v.addFindings(r, &verdict.facts, findings)
	r.rank = diagnosis.Urgency(&verdict.facts, findings) // the rank covers all findings, even those that addFindings skips because they are in SharedAccidents
	if g.Uncommitted+g.BeyondEnd+g.WithoutAge > 0 && !isIgnored {
		v.Unknown.add(r)
	}
	v.Totals.add(r, &verdict)
	v.topics = v.topics[:0]
	for t := range g.AllTopics() {
		v.topics = append(v.topics, t)
		if readers := v.Readers[t.Name]; readers != nil && t.IsUnread() && r.Members > 0 {
			readers.add(r)
		}
	}
	if !v.selects(r) {
		return
	}
	v.Matches.add(r)
	if !isIgnored {
		for _, t := range v.topics {
			v.topicTotals.add(t)
		}
	}
}

// addFindings adds a group to Attention, and to the lists for single kinds of findings.
func (v *Survey) addFindings(r *Row, facts *diagnosis.Facts, findings []diagnosis.Finding) {
	findings = slices.DeleteFunc(slices.Clone(findings), func(f diagnosis.Finding) bool { return v.IsJoined(r.ID, f.Kind) })
	if len(findings) == 0 {
		return
	}
	r.rank = diagnosis.Urgency(facts, findings)
	addSince := func(to *Top, since time.Time) {
		r.Since = max(since.UnixMilli(), 0)
		to.add(r)
		r.Since = 0
	}
	addSince(&v.Attention, findings[0].Since)
	for _, f := range findings {
		switch {
		case f.Kind == diagnosis.Stuck && r.Members > 0:
			addSince(&v.Stalled, f.Since)
		case f.Kind == diagnosis.LongRebalance:
			addSince(&v.Rebalancing, f.Since)
		case f.Kind == diagnosis.FallingBehind && r.Members > 0:
			v.Growing.add(r)
		case f.Kind == diagnosis.LostRecords:
			v.Lost.add(r)
		case f.Kind == diagnosis.NotMirrored:
			v.Unmirrored.add(r)
		case f.Kind == diagnosis.NotJudged:
			v.Totals.Unjudged++
		}
	}
}

func (t *Totals) add(r *Row, v *Verdict) {
	t.Groups++
	if r.Members > 0 {
		t.WithMembers++
		t.Members += int64(r.Members)
	}
	if v.facts.IsIgnored {
		t.Ignored++
		return
	}
	if r.records > 0 {
		t.WithLag++
		t.Lag += r.records
	}
	if v.Lag.IsOverdue() {
		t.Late++
	}
}

func (v *Survey) selects(r *Row) bool {
	q := &v.query
	return (q.State == "" || strings.EqualFold(q.State, r.State)) &&
		(q.Owner == "" || (q.Owner == ownership.Broker.String()) == r.IsAtBroker) &&
		(q.Topic == "" || slices.ContainsFunc(v.topics, func(t lag.Topic) bool { return t.Name == q.Topic })) &&
		(q.Search == "" || strings.Contains(strings.ToLower(r.ID), q.Search))
}

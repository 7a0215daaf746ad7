package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/lags"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/recordbin"
)

type groups struct {
	adminpb.UnimplementedGroupsServer
	coordinator Coordinator
	owners      owners
	node        func() *coordinator.Node // may return nil
	lags        *lag.Cache
	broker      *Broker
	log         zerolog.Logger
	draining    <-chan struct{}
	watching    chan struct{} // one element for each open stream
}

func (g *groups) each(ctx context.Context, req group.Request) ([]group.Response, error) {
	return await(ctx, func(reply func([]group.Response, error)) { g.coordinator.EachGroup(req, reply) })
}

// maxRecalled is the highest number of groups in a request for which DescribeGroups reads the history.
const maxRecalled = 100

// DescribeGroups describes each group.
func (g *groups) DescribeGroups(ctx context.Context, req *adminpb.DescribeGroupsRequest) (*adminpb.DescribeGroupsResponse, error) {
	resp, addFindings := &adminpb.DescribeGroupsResponse{}, func([]*adminpb.DescribedGroup) {}
	if req.GetFindings() && g.node() != nil {
		ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
		defer cancel()
		addFindings = g.startJudging(ctx)
	}
	for _, id := range req.GetGroups() {
		o, err := askGroup[group.Observed](ctx, g.coordinator, group.Observe{Group: id})
		if isAtBroker(err) {
			resp.Groups = append(resp.Groups, g.brokersGroup(ctx, id, req))
			continue
		} else if err != nil {
			return nil, err
		}
		d := described(o)
		if d.Rebalance == nil && len(req.GetGroups()) <= maxRecalled {
			d.Rebalance = pastRebalance(ctx, g.node(), o)
		}
		if req.GetOffsets() && o.ErrorCode == 0 {
			if d.Offsets, err = committedOffsets(ctx, g.coordinator, id, nil); err != nil {
				return nil, err
			}
			d.Uncommitted = uncommitted(d.Members, d.Offsets)
			d.LastCommitMs = millis(o.LastCommit)
			subscriptionOf(d, o.Members).mark(d.Offsets)
		}
		resp.Groups = append(resp.Groups, d)
	}
	g.addEnds(ctx, resp.Groups)
	if err := g.addBlocking(ctx, resp.Groups); err != nil {
		for _, d := range resp.Groups {
			if len(lagging(d)) > 0 {
				d.BlockingUnknown = err.Error()
			}
		}
	}
	addFindings(resp.Groups)
	return resp, nil
}

// startJudging gets the shared snapshot in the background. The result waits for it, and sets the findings of groups.
func (g *groups) startJudging(ctx context.Context) func([]*adminpb.DescribedGroup) {
	judge, done := lags.Judge{Node: g.node()}, make(chan struct{})
	go func() {
		defer close(done)
		_ = panics.Catch(func() { judge.Snapshot = g.lags.Quick(ctx, LagSource(judge.Node, g.broker)) }) // the groups are then not judged
	}()
	return func(described []*adminpb.DescribedGroup) {
		for _, d := range described {
			if d.ErrorCode != 0 {
				continue
			}
			<-done
			l := &adminpb.ListedGroup{Group: d.Group, Type: d.Type, Owner: OwnerBroker}
			if !d.AtBroker {
				l.Owner = OwnerKcoord
				g.owners.addOwners(&adminpb.ListGroupsResponse{Groups: []*adminpb.ListedGroup{l}})
			}
			for _, o := range d.Offsets {
				l.LostRecords = lags.IfAny(l.GetLostRecords() + o.GetLostRecords())
			}
			judge.Complete(l)
			d.Findings = l.Findings
		}
	}
}

// brokersGroup describes a group that the broker owns, as far as the request asks for that.
func (g *groups) brokersGroup(ctx context.Context, id string, req *adminpb.DescribeGroupsRequest) *adminpb.DescribedGroup {
	if b := g.owners.brokers(); b != nil && req.GetBroker() {
		d := describeAtBroker(ctx, b, id, req.GetOffsets())
		if req.GetOffsets() {
			d = g.owners.explainHiddenOffsets(ctx, d)
		}
		if n := g.node(); d.ErrorCode == 0 && isWatching(n) {
			addWatched(ctx, n, d, req)
		}
		return d
	}
	d := undescribed(id, kerr.GroupIDNotFound)
	d.AtBroker = true
	return d
}

// addWatched adds the times of the latest commit and rebalance, which the broker does not report. It leaves them out if the
// watcher is behind.
func addWatched(ctx context.Context, n *coordinator.Node, d *adminpb.DescribedGroup, req *adminpb.DescribeGroupsRequest) {
	if len(req.GetGroups()) == 1 {
		_ = syncWatcher(ctx, n, d.Group, syncTimeout)
	}
	found, exists := n.Watcher().Find(d.Group)
	if !exists || !n.Watcher().IsCurrent(d.Group) {
		return
	}
	if req.GetOffsets() {
		d.LastCommitMs = millis(found.Committed)
	}
	if len(req.GetGroups()) > maxRecalled {
		return
	}
	events, _ := readHistory(ctx, n, d.Group, history.Query{Kinds: []history.Kind{history.Rebalanced}, Last: 1})
	if len(events) > 0 && !events[0].At.Before(found.Rebalanced) {
		d.Rebalance = groupEvent(events[0]).GetRebalance().GetRebalance()
	}
}

// addEnds sets the log ranges and lags of all groups with one request to the broker.
func (g *groups) addEnds(ctx context.Context, described []*adminpb.DescribedGroup) {
	var all []*adminpb.PartitionOffset
	for _, d := range described {
		all = append(append(all, d.Offsets...), d.Uncommitted...)
	}
	logs, unknown := addLags(ctx, g.broker, all)
	for _, d := range described {
		d.Uncommitted = append(d.Uncommitted, otherPartitions(logs, slices.Concat(d.Offsets, d.Uncommitted))...)
		if slices.ContainsFunc(slices.Concat(d.Offsets, d.Uncommitted), func(o *adminpb.PartitionOffset) bool { return o.EndOffset == nil }) {
			d.EndsUnknown = unknown
		}
	}
}

func described(from group.Observed) *adminpb.DescribedGroup {
	g := &adminpb.DescribedGroup{
		Group: from.Group, ErrorCode: int32(from.ErrorCode), Generation: from.Generation,
		Type: from.Type, State: from.State, ProtocolType: from.ProtocolType, Protocol: from.Protocol, Rebalance: rebalance(from.Rebalance),
	}
	if e := kerr.TypedErrorForCode(from.ErrorCode); e != nil {
		g.Error = e.Message
	}
	if c := from.Consumer; c != nil {
		g.AssignmentEpoch, g.Members = &c.AssignmentEpoch, consumerMembers(c)
		return g
	}
	for _, m := range from.Members {
		g.Members = append(g.Members, member(m, from.ProtocolType == "consumer"))
	}
	return g
}

// rebalance converts a group's latest rebalance to its protobuf message. It returns nil if there was none.
func rebalance(r group.Rebalance) *adminpb.Rebalance {
	if r.Began.IsZero() {
		return nil
	}
	out := &adminpb.Rebalance{
		Cause: string(r.Cause), MemberId: r.Member, ClientHost: r.Host, Reason: r.Reason, BeganMs: r.Began.UnixMilli(), LateMembers: int32(r.Late),
	}
	if !r.Running() {
		out.DurationMs = proto.Int64(r.Ended.Sub(r.Began).Milliseconds())
	}
	return out
}

func member(m kmsg.DescribeGroupsResponseGroupMember, consumer bool) *adminpb.Member {
	out := &adminpb.Member{
		MemberId: m.MemberID, InstanceId: orEmpty(m.InstanceID), ClientId: m.ClientID, ClientHost: m.ClientHost, RawAssignment: m.MemberAssignment,
	}
	if consumer {
		out.Assignment = assigned(m.MemberAssignment)
	}
	return out
}

// DeleteGroup deletes a group. If the group has members, the error names them.
func (g *groups) DeleteGroup(ctx context.Context, req *adminpb.DeleteGroupRequest) (*adminpb.DeleteGroupResponse, error) {
	id := req.GetGroup()
	deleted, err := askGroup[group.GroupDeleted](context.WithoutCancel(ctx), g.coordinator, group.Delete{Group: id, By: actorOf(ctx)})
	if err != nil {
		return nil, err
	}
	if deleted.ErrorCode == kerr.NonEmptyGroup.Code {
		o, err := askGroup[group.Observed](ctx, g.coordinator, group.Observe{Group: id})
		if err != nil {
			return nil, err
		}
		return nil, inUseError(id, o.State, o.Members, nil)
	}
	audit.Deletion(g.log, auditCaller(ctx), deleted)
	if err := groupStatus(deleted.ErrorCode, id); err != nil {
		return nil, err
	}
	return &adminpb.DeleteGroupResponse{MirrorProblem: g.owners.awaitMirror(ctx, id)}, nil
}

// assigned decodes an assignment of Kafka's consumers. It returns nil for other formats. The group's leader chooses
// the bytes, so the topics may have any names.
func assigned(raw []byte) []*adminpb.TopicPartitions {
	var a kmsg.ConsumerMemberAssignment
	if a.ReadFrom(raw) != nil {
		return nil
	}
	var topics []*adminpb.TopicPartitions
	for _, t := range a.Topics {
		topics = append(topics, &adminpb.TopicPartitions{Topic: recordbin.JavaString([]byte(t.Topic)), Partitions: t.Partitions})
	}
	return topics
}

// ListQuarantined lists the unreadable records of all shards.
func (g *groups) ListQuarantined(ctx context.Context, _ *adminpb.ListQuarantinedRequest) (*adminpb.ListQuarantinedResponse, error) {
	shards, err := g.each(ctx, group.Quarantined{})
	if err != nil {
		return nil, err
	}
	resp := &adminpb.ListQuarantinedResponse{}
	for _, s := range shards {
		for _, q := range s.([]group.Quarantine) {
			resp.Groups = append(resp.Groups, quarantined(q))
		}
	}
	slices.SortFunc(resp.Groups, func(a, b *adminpb.QuarantinedGroup) int { return cmp.Compare(a.Group, b.Group) })
	return resp, nil
}

func quarantined(q group.Quarantine) *adminpb.QuarantinedGroup {
	g := &adminpb.QuarantinedGroup{Group: q.Group}
	for _, p := range q.Problems {
		kind := "unknown"
		if t, err := groupmeta.TypeOfKey(p.Key); err == nil {
			kind = t.String()
		}
		g.Records = append(g.Records, &adminpb.UnreadableRecord{Type: kind, Key: p.Key, Value: p.Value, Problem: p.Err.Error()})
	}
	return g
}

// classicMember is the type that ConsumerGroupDescribe reports for a member that uses the classic protocol.
const classicMember = 0

// consumerMembers converts the members of a consumer group to their protobuf messages.
func consumerMembers(g *group.ConsumerObserved) []*adminpb.Member {
	revoking := map[string]group.Revoking{}
	for _, r := range g.Revoking {
		revoking[r.Member] = r
	}
	var members []*adminpb.Member
	for _, m := range g.Members {
		c := &adminpb.ConsumerMember{
			Epoch: m.MemberEpoch, Classic: m.MemberType == classicMember, RackId: orEmpty(m.RackID),
			SubscribedTopics: m.SubscribedTopics, SubscribedRegex: orEmpty(m.SubscribedTopicRegex),
			TargetAssignment: topicPartitions(m.TargetAssignment.TopicPartitions),
		}
		if r, isRevoking := revoking[m.MemberID]; isRevoking {
			c.Revocation = &adminpb.Revocation{Partitions: topicPartitions(r.Partitions), SinceMs: r.Since.UnixMilli(), DeadlineMs: millis(r.Deadline)}
		}
		members = append(members, &adminpb.Member{
			MemberId: m.MemberID, InstanceId: orEmpty(m.InstanceID), ClientId: m.ClientID, ClientHost: m.ClientHost,
			Assignment: topicPartitions(m.Assignment.TopicPartitions), Consumer: c,
		})
	}
	return members
}

func topicPartitions(assignment []kmsg.AssignmentTopicPartition) (topics []*adminpb.TopicPartitions) {
	for _, t := range assignment {
		topics = append(topics, &adminpb.TopicPartitions{Topic: t.Topic, Partitions: t.Partitions})
	}
	return topics
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

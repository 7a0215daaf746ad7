package admin

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/extras/lags"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// maxRecalled limits the reads of the history. If a request names more groups than this, DescribeGroups does not look up their
// latest rebalances there.
const maxRecalled = 100

// DescribeGroups describes each group.
func (g *groups) DescribeGroups(ctx context.Context, req *adminpb.DescribeGroupsRequest) (*adminpb.DescribeGroupsResponse, error) {
	var awaitJudge func() lags.Judge
	if req.GetFindings() && g.inspector.Node() != nil {
		ctx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
		defer cancel()
		awaitJudge = g.lags.StartJudge(ctx)
	}
	all, err := g.inspector.Groups(ctx, req.GetGroups(), req.GetBroker(), req.GetOffsets())
	if err != nil {
		return nil, err
	}
	resp := &adminpb.DescribeGroupsResponse{Groups: make([]*adminpb.DescribedGroup, len(all))}
	for i, id := range req.GetGroups() {
		if all[i] == nil {
			all[i], resp.Groups[i] = unaskedGroup(id)
		} else {
			resp.Groups[i] = g.describe(ctx, id, all[i], req)
		}
	}
	details := make([]lags.Details, len(all))
	if req.GetOffsets() {
		details = g.lags.Describe(ctx, all)
	}
	annotate := g.inspector.Annotator()
	for i, found := range all {
		addDetails(resp.Groups[i], &details[i])
		if awaitJudge != nil && found.Code == 0 {
			l := inspect.Listed{Listed: group.Listed{ID: found.ID, Type: found.Type}, IsAtBroker: found.IsAtBroker}
			annotate(&l)
			judge := awaitJudge()
			addFindings(resp.Groups[i], judge.VerdictOf(&l, &details[i]), judge.Rules)
		} else if awaitJudge != nil && found.IsMissing() {
			judge := awaitJudge()
			addFindings(resp.Groups[i], judge.RefusalsOf(found.ID), judge.Rules)
		}
	}
	return resp, nil
}

// unaskedGroup returns the placeholders for a group of the broker, if kcoord has not asked the broker for it.
func unaskedGroup(id string) (*inspect.Group, *adminpb.DescribedGroup) {
	e := kerr.GroupIDNotFound
	d := &adminpb.DescribedGroup{Group: id, ErrorCode: int32(e.Code), Error: e.Message, State: "Unknown", Generation: -1, AtBroker: true}
	return &inspect.Group{ID: id, Code: e.Code}, d
}

// describe returns the protobuf message for a group. The message has no partitions and no findings.
func (g *groups) describe(ctx context.Context, id string, found *inspect.Group, req *adminpb.DescribeGroupsRequest) *adminpb.DescribedGroup {
	if req.GetOffsets() {
		g.inspector.CheckNoHiddenOffsets(ctx, found)
	}
	d, n := described(found), g.inspector.Node()
	if req.GetOffsets() && found.Code == 0 {
		d.LastCommitMs = millis(found.LastCommit)
		if found.IsAtBroker && len(req.GetGroups()) == 1 {
			d.Coordinator = coordinatorOf(ctx, n, id)
		}
	}
	switch {
	case found.IsAtBroker && found.Code == 0 && inspect.IsWatching(n):
		addWatched(ctx, n, d, req)
	case !found.IsAtBroker && found.Rebalance.Began.IsZero() && len(req.GetGroups()) <= maxRecalled:
		d.Rebalance = pastRebalance(ctx, n, found)
	}
	return d
}

// coordinatorOf returns the broker that coordinates a group, or nil if that is unknown.
func coordinatorOf(ctx context.Context, n *coordinator.Node, id string) *int32 {
	ctx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
	defer cancel()
	found, err := cluster.New(n.Cluster()).Locate(ctx, entity.Group, []string{id})
	if err != nil || found[0].ErrorCode != 0 {
		return nil
	}
	return &found[0].NodeID
}

// addWatched adds the times of a group's latest commit and rebalance, which the broker does not report. They come from kcoord's
// watcher, which follows the broker's groups. addWatched adds nothing while the watcher is behind the broker.
func addWatched(ctx context.Context, n *coordinator.Node, d *adminpb.DescribedGroup, req *adminpb.DescribeGroupsRequest) {
	if len(req.GetGroups()) == 1 {
		_ = inspect.SyncWatcher(ctx, n, d.Group, inspect.SyncPatience)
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
	events, _ := inspect.ReadHistory(ctx, n, d.Group, history.Query{Kinds: []history.Kind{history.Rebalanced}, Last: 1})
	if len(events) > 0 && !events[0].At.Before(found.Rebalanced) {
		d.Rebalance = groupEvent(events[0]).GetRebalance().GetRebalance()
	}
}

// pastRebalance returns the rebalance that led to a group's generation, or nil if the history cannot tell.
func pastRebalance(ctx context.Context, n *coordinator.Node, g *inspect.Group) *adminpb.Rebalance {
	if g.Generation <= 0 {
		return nil
	}
	events, _ := inspect.ReadHistory(ctx, n, g.ID, history.Query{Kinds: []history.Kind{history.Rebalanced}, Last: 1})
	if len(events) == 0 {
		return nil
	}
	if r := events[0].Rebalance; r == nil || r.Generation != g.Generation || r.IsInterrupted {
		return nil
	}
	return groupEvent(events[0]).GetRebalance().GetRebalance()
}

// addFindings adds the findings to a group's description. It also adds the lag rules that apply to the group and its topics.
func addFindings(m *adminpb.DescribedGroup, v lags.Verdict, rules lag.Rules) {
	m.Findings, m.CatchUpSeconds = findingMessages(v.Findings()), v.CatchUpSeconds()
	m.Ignored, m.LateAfterSeconds = unlessZero(v.Rule().IsIgnored), unlessZero(v.Rule().LateAfter.Seconds())
	for _, o := range slices.Concat(m.Offsets, m.Uncommitted) {
		o.Ignored = unlessZero(rules.IgnoresTopic(o.GetTopic()))
	}
}

func addDetails(m *adminpb.DescribedGroup, d *lags.Details) {
	m.EndsUnknown, m.BlockingUnknown = errorText(d.EndsUnknown), errorText(d.BlockingUnknown)
	for _, p := range d.Partitions {
		if p.IsCommitted {
			m.Offsets = append(m.Offsets, partitionOffset(&p))
		} else {
			m.Uncommitted = append(m.Uncommitted, partitionOffset(&p))
		}
	}
	for _, b := range d.Blocking {
		m.Blocking = append(m.Blocking, &adminpb.BlockingTransaction{
			TransactionalId: validText(b.TransactionalID), ProducerId: b.ProducerID, ClientId: b.Client.ID, ClientHost: b.Client.Host,
			StartedMs: millis(b.Started), AtBroker: b.IsAtBroker, InDoubt: b.IsInDoubt, Partitions: topicMessages(entity.ByTopic(b.Partitions)),
		})
	}
}

// described converts the state and the members of a group.
func described(g *inspect.Group) *adminpb.DescribedGroup {
	d := &adminpb.DescribedGroup{
		Group: g.ID, ErrorCode: int32(g.Code), Error: validText(g.Problem), AtBroker: g.IsAtBroker && !g.IsMissing(), Generation: g.Generation,
		Type: g.Type, State: g.State, ProtocolType: g.ProtocolType, Protocol: g.Protocol, Rebalance: rebalance(g.Rebalance),
	}
	var consumers map[string]*adminpb.ConsumerMember
	if g.Consumer != nil {
		d.AssignmentEpoch, consumers = &g.Consumer.AssignmentEpoch, consumerMembers(g.Consumer)
	}
	for _, from := range g.Members {
		m := member(from)
		m.Assignment, m.Consumer = topicMessages(from.Reads.Assigned), consumers[from.ID]
		if m.Consumer != nil {
			m.RawAssignment = nil // it would repeat Assignment
		}
		d.Members = append(d.Members, m)
	}
	return d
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
		out.DurationMs = new(r.Ended.Sub(r.Began).Milliseconds())
	}
	return out
}

func member(m cluster.Member) *adminpb.Member {
	return &adminpb.Member{MemberId: m.ID, InstanceId: m.InstanceID, ClientId: m.ClientID, ClientHost: m.Host, RawAssignment: m.RawAssignment}
}

// classicMember is the type that ConsumerGroupDescribe reports for a member that uses the classic protocol.
const classicMember = 0

// consumerMembers returns the fields that only the members of a consumer group have, by member id.
func consumerMembers(g *group.ConsumerObserved) map[string]*adminpb.ConsumerMember {
	revoking := map[string]group.Revoking{}
	for _, r := range g.Revoking {
		revoking[r.Member] = r
	}
	members := map[string]*adminpb.ConsumerMember{}
	for _, m := range g.Members {
		c := &adminpb.ConsumerMember{
			Epoch: m.MemberEpoch, Classic: m.MemberType == classicMember, RackId: orEmpty(m.RackID),
			SubscribedTopics: m.SubscribedTopics, SubscribedRegex: orEmpty(m.SubscribedTopicRegex),
			TargetAssignment: topicPartitions(m.TargetAssignment.TopicPartitions),
		}
		if r, isRevoking := revoking[m.MemberID]; isRevoking {
			c.Revocation = &adminpb.Revocation{Partitions: topicPartitions(r.Partitions), SinceMs: r.Since.UnixMilli(), DeadlineMs: millis(r.Deadline)}
		}
		members[m.MemberID] = c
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

package admin

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator/group"
)

// ApplyOffsets makes the changes of a plan. It checks all of them again, because the plan may be old or edited.
func (o *offsets) ApplyOffsets(ctx context.Context, plan *adminpb.OffsetsPlan) (*adminpb.ApplyOffsetsResponse, error) {
	return o.apply(ctx, plan, false)
}

// apply checks a plan. Unless dryRun is set, it also makes the changes. The group compares all offsets with the plan
// and changes them in one step.
func (o *offsets) apply(ctx context.Context, plan *adminpb.OffsetsPlan, dryRun bool) (*adminpb.ApplyOffsetsResponse, error) {
	changes, err := changesOf(plan)
	if err != nil {
		return nil, err
	}
	if err := o.checkPartitions(ctx, plan.GetChanges()); err != nil {
		return nil, err
	}
	req := group.SetOffsets{Group: plan.GetGroup(), Changes: changes, DryRun: dryRun, By: actorOf(ctx), Detail: plan.GetReason()}
	message := "changed offsets"
	set, err := askGroup[group.OffsetsSet](context.WithoutCancel(ctx), o.coordinator, req)
	// An import has read the broker's offsets with its own user, so it also works for a group that is hidden from the account.
	isUnchecked := isHidden(err)
	if (isAtBroker(err) || isUnchecked) && plan.Reason == nil {
		err = nil
		if !isUnchecked {
			err = o.owners.checkImport(ctx, req.Group, changes)
		}
		if err == nil {
			req.IsImport, message = true, "imported a group of the broker"
			set, err = askGroup[group.OffsetsSet](context.WithoutCancel(ctx), o.coordinator, req)
		}
	}
	if err != nil {
		return nil, err
	}
	switch set.Code {
	case 0:
	case kerr.NonEmptyGroup.Code:
		return nil, inUseError(plan.GetGroup(), set.State, set.Members, set.Read)
	case kerr.GroupIDNotFound.Code:
		return nil, status.Errorf(codes.FailedPrecondition, "group %q is a share group or a streams group, so kcoord does not know its members",
			plan.GetGroup())
	default:
		return nil, groupStatus(set.Code, plan.GetGroup())
	}
	if len(set.Differing) > 0 {
		return nil, outdatedPlanError(differences(plan, set.Differing))
	}
	resp := &adminpb.ApplyOffsetsResponse{}
	if dryRun {
		return resp, nil
	}
	audit.Offsets(o.log, auditCaller(ctx), plan.GetGroup(), changes, message)
	if req.IsImport && !isUnchecked || slices.ContainsFunc(changes, func(c group.OffsetChange) bool { return c.New < c.Expected }) {
		resp.MirrorProblem = o.owners.awaitMirror(ctx, req.Group)
	}
	return resp, nil
}

const maxReason = 200

// changesOf validates the changes of a plan, and converts them for the request to the group.
func changesOf(plan *adminpb.OffsetsPlan) (changes []group.OffsetChange, err error) {
	if len(plan.GetReason()) > maxReason {
		return nil, status.Errorf(codes.InvalidArgument, "the reason of the plan has %d bytes: use at most %d", len(plan.GetReason()), maxReason)
	}
	seen, changes := map[topicPartition]bool{}, make([]group.OffsetChange, 0, len(plan.GetChanges()))
	for _, c := range plan.GetChanges() {
		p := topicPartition{c.GetTopic(), c.GetPartition()}
		switch {
		case p.topic == "" || p.partition < 0 || c.New != nil && c.GetNew() < 0: // Current may be negative: clients can commit any number
			return nil, status.Errorf(codes.InvalidArgument, "%s-%d: the plan needs a topic, and no negative partitions or offsets", p.topic, p.partition)
		case seen[p]:
			return nil, status.Errorf(codes.InvalidArgument, "%s-%d appears twice in the plan", p.topic, p.partition)
		}
		seen[p] = true
		changes = append(changes, group.OffsetChange{
			Topic: p.topic, Partition: p.partition, Expected: orMinusOne(c.Current), New: orMinusOne(c.New),
			LeaderEpoch: orMinusOne(c.LeaderEpoch), Metadata: c.GetMetadata(),
		})
	}
	return changes, nil
}

// checkPartitions returns an error if a change sets the offset of a partition that the broker does not have, or
// if it is meant for an earlier topic of the same name.
func (o *offsets) checkPartitions(ctx context.Context, changes []*adminpb.OffsetChange) error {
	names := topicsToSet(changes)
	if len(names) == 0 {
		return nil
	}
	topics, err := o.broker.topics(ctx, names)
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	for _, c := range changes {
		if c.New == nil {
			continue
		}
		if err := checkPartition(topics, topicPartition{c.Topic, c.Partition}); err != nil {
			return err
		}
		if c.TopicId != nil && c.GetTopicId() != formatTopicID(topics[c.Topic].ID) {
			return status.Errorf(codes.FailedPrecondition, "topic %q was deleted and created again since the plan was made: make a new plan", c.Topic)
		}
	}
	return nil
}

// topicsToSet returns the topics in which the changes set offsets.
func topicsToSet(changes []*adminpb.OffsetChange) []string {
	names := map[string]bool{}
	for _, c := range changes {
		if c.New != nil {
			names[c.Topic] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// differences lists the committed offsets that differ from those in the plan.
func differences(plan *adminpb.OffsetsPlan, found []group.OffsetChange) *adminpb.OffsetsDiffer {
	planned := map[topicPartition]*int64{}
	for _, c := range plan.GetChanges() {
		planned[topicPartition{c.GetTopic(), c.GetPartition()}] = c.Current
	}
	detail := &adminpb.OffsetsDiffer{Group: plan.GetGroup()}
	for _, f := range found {
		d := &adminpb.OffsetDifference{Topic: f.Topic, Partition: f.Partition, Expected: planned[topicPartition{f.Topic, f.Partition}]}
		if f.Expected >= 0 {
			d.Current = &f.Expected
		}
		detail.Differences = append(detail.Differences, d)
	}
	return detail
}

// orMinusOne returns *n, or -1 if n is nil. In Kafka's messages, -1 means "none".
func orMinusOne[T int32 | int64](n *T) T {
	if n == nil {
		return -1
	}
	return *n
}

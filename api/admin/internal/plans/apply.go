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
	"github.com/kcoord/kcoord/internal/entity"
)

// ApplyOffsets makes the changes of a plan. It checks all of them again, because the plan may be old or edited.
func (o *offsets) ApplyOffsets(ctx context.Context, plan *adminpb.OffsetsPlan) (*adminpb.ApplyOffsetsResponse, error) {
	s, err := o.submit(ctx, plan, false)
	message := "changed offsets"
	switch {
	case status.Code(err) == codes.Aborted:
		audit.Offsets(o.log, auditCaller(ctx), s.Group, s.Changes, "may have changed offsets at the broker")
		return nil, err
	case err != nil:
		return nil, err
	case s.atBroker != nil:
		message = "changed offsets at the broker"
	case s.IsImport:
		message = "imported a group of the broker"
	}
	audit.Offsets(o.log, auditCaller(ctx), s.Group, s.Changes, message)
	o.noteRenewal(s.SetOffsets)
	resp := &adminpb.ApplyOffsetsResponse{}
	if s.atBroker != nil {
		return resp, nil
	}
	if s.IsImport && !s.isUnchecked || slices.ContainsFunc(s.Changes, func(c group.OffsetChange) bool { return c.New < c.Expected }) {
		resp.MirrorProblem = o.owners.awaitMirror(ctx, s.Group)
	}
	return resp, nil
}

// submission is a plan as its group has received it, and the group's response.
type submission struct {
	group.SetOffsets
	group.OffsetsSet
	isUnchecked bool     // the group is hidden from the account, so the broker could not be asked about it
	atBroker    *planned // nil unless the plan goes to the broker
}

// submit checks a plan. Unless dryRun is set, it also makes the changes. The group compares all offsets with the plan
// and changes them in one step.
func (o *offsets) submit(ctx context.Context, plan *adminpb.OffsetsPlan, dryRun bool) (s submission, err error) {
	s.SetOffsets = group.SetOffsets{Group: plan.GetGroup(), DryRun: dryRun, By: actorOf(ctx), Detail: plan.GetReason()}
	if s.Changes, err = changesOf(plan); err != nil {
		return s, err
	}
	if err := o.checkPartitions(ctx, plan.GetChanges()); err != nil {
		return s, err
	}
	if !dryRun {
		plan.Changes = nil // frees their memory before the group needs its own
	}
	if plan.GetAtBroker() {
		if isAtBroker, err := o.submitAtBroker(ctx, &s); isAtBroker {
			return s, err
		}
	}
	s.OffsetsSet, err = askGroup[group.OffsetsSet](context.WithoutCancel(ctx), o.coordinator, s.SetOffsets)
	// An import has read the broker's offsets with its own user, so it also works for a group that is hidden from the account.
	s.isUnchecked = isHidden(err)
	if (isAtBroker(err) || s.isUnchecked) && plan.Reason == nil {
		err = nil
		if o.watchesOnly {
			err = errWatchesOnly
		} else if !s.isUnchecked {
			err = o.owners.checkImport(ctx, s.Group, s.Changes)
		}
		if err == nil {
			s.IsImport = true
			s.OffsetsSet, err = askGroup[group.OffsetsSet](context.WithoutCancel(ctx), o.coordinator, s.SetOffsets)
		}
	}
	if err != nil {
		return s, err
	}
	return s, s.refusal()
}

// refusal returns why the group has refused the plan, or nil.
func (s submission) refusal() error {
	switch s.Code {
	case 0:
		return s.outdated()
	case kerr.NonEmptyGroup.Code:
		return inUseError(s.Group, s.State, s.Members, s.Read)
	case kerr.InvalidCommitOffsetSize.Code:
		return status.Errorf(codes.InvalidArgument, "the %d changes of group %q are too large for one plan: change fewer topics or partitions at a time",
			len(s.Changes), s.Group)
	case kerr.GroupIDNotFound.Code:
		return status.Errorf(codes.FailedPrecondition, "group %q is a share group or a streams group, so kcoord does not know its members", s.Group)
	}
	return groupStatus(s.Code, s.Group)
}

const maxReason = 200

// changesOf validates the changes of a plan, and converts them for the request to the group.
func changesOf(plan *adminpb.OffsetsPlan) (changes []group.OffsetChange, err error) {
	if len(plan.GetReason()) > maxReason {
		return nil, status.Errorf(codes.InvalidArgument, "the reason of the plan has %d bytes: use at most %d", len(plan.GetReason()), maxReason)
	}
	seen, changes := map[entity.TopicPartition]bool{}, make([]group.OffsetChange, 0, len(plan.GetChanges()))
	for _, c := range plan.GetChanges() {
		p := entity.PartitionOf(c.GetTopic(), c.GetPartition())
		switch {
		case p.Topic == "" || p.Number < 0 || c.New != nil && c.GetNew() < 0: // Current may be negative: clients can commit any number
			return nil, status.Errorf(codes.InvalidArgument, "%s-%d: the plan needs a topic, and no negative partitions or offsets", p.Topic, p.Number)
		case seen[p]:
			return nil, status.Errorf(codes.InvalidArgument, "%s-%d appears twice in the plan", p.Topic, p.Number)
		}
		seen[p] = true
		changes = append(changes, group.OffsetChange{
			Topic: p.Topic, Partition: p.Number, Expected: orMinusOne(c.Current), New: orMinusOne(c.New),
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
	topics, err := o.broker.sharedTopics.do(ctx, names, o.broker.currentTopics)
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	for _, c := range changes {
		if c.New == nil {
			continue
		}
		if err := checkPartition(topics, entity.PartitionOf(c.Topic, c.Partition)); err != nil {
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

// outdated returns an error that lists the committed offsets that differ from those in the plan, or nil.
func (s submission) outdated() error {
	if len(s.Differing) == 0 {
		return nil
	}
	unlessNone := func(offset int64) *int64 {
		if offset == -1 {
			return nil
		}
		return &offset
	}
	detail, planned := &adminpb.OffsetsDiffer{Group: s.Group}, s.Changes
	for _, f := range s.Differing { // in the order of the plan
		for planned[0].Topic != f.Topic || planned[0].Partition != f.Partition {
			planned = planned[1:]
		}
		detail.Differences = append(detail.Differences, &adminpb.OffsetDifference{
			Topic: f.Topic, Partition: f.Partition, Expected: unlessNone(planned[0].Expected), Current: unlessNone(max(f.Expected, -1)),
		})
	}
	return outdatedPlanError(detail)
}

// orMinusOne returns *n, or -1 if n is nil. In Kafka's messages, -1 means "none".
func orMinusOne[T int32 | int64](n *T) T {
	if n == nil {
		return -1
	}
	return *n
}

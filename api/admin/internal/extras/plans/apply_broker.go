package plans

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// submitAtBroker does the work of submit for a group of the broker. It returns false if the group turns out to belong to kcoord.
func (pl *Planner) submitAtBroker(ctx context.Context, s *submission) (isAtBroker bool, _ error) {
	b := pl.Inspector.Brokers()
	if b == nil || pl.Inspector.Node().HasGroup(s.Group) {
		return false, nil
	}
	before := pl.askAsForCommit(ctx, s.SetOffsets)
	switch {
	case before.Refusal != 0:
		return true, NeedsCure(s.Group)
	case before.Owner == ownership.Kcoord:
		return false, nil
	case before.Owner != ownership.Broker:
		return true, status.Errorf(codes.Unavailable, "the owner of group %q is not known at the moment: try again", s.Group)
	case !s.DryRun:
		// Before the plan is written, wait until kcoord's watcher has read the group's earlier commits from the broker. Otherwise
		// the history could mistake an earlier commit of the same offsets for this plan's commit, or record wrong previous
		// offsets.
		_ = pl.verify(ctx, s.Group, inspect.ListPatience)
	}
	s.atBroker = inspect.GroupAtBroker(ctx, b, s.Group)
	if err := pl.Inspector.AddOffsets(ctx, s.atBroker); err != nil {
		return true, err
	}
	if err := s.checkAtBroker(); err != nil || s.DryRun {
		return true, err
	}
	ctx = context.WithoutCancel(ctx)
	err := readBack(ctx, b, s, pl.writeAtBroker(ctx, b, s.SetOffsets))
	if after := pl.claimForBroker(ctx, s.Group); err == nil && (after.Owner != ownership.Broker || after.Stamp != before.Stamp) {
		err = status.Errorf(codes.Aborted, "the broker has the changes, but group %q may have moved meanwhile: check it with kcoord offsets list", s.Group)
	}
	_ = inspect.SyncWatcher(ctx, pl.Inspector.Node(), s.Group, inspect.ListPatience) // wait until the history has the change, so that a crash cannot lose its author
	return true, err
}

// askAsForCommit is like claimForBroker, but a dry run changes no owner. The answer has a refusal if kcoord would not forward the
// changes as a client's commit. That can happen if kcoord checks the transactional commits of a group at the broker, and has
// refused one.
func (pl *Planner) askAsForCommit(ctx context.Context, r group.SetOffsets) ownership.Answer {
	q := ownership.Question{Name: entity.Name{Kind: entity.Group, ID: r.Group}, Claim: !r.DryRun, IsListed: r.DryRun}
	if !r.DespiteRefusals {
		topics := make([]ownership.UsedTopic, len(r.Changes))
		for i, c := range r.Changes {
			topics[i].Name = c.Topic
		}
		q.Offsets = &ownership.OffsetUse{IsCommit: true, Topics: slices.Compact(topics)}
	}
	return pl.Inspector.Node().Owners(ctx, []ownership.Question{q})[0]
}

// claimForBroker returns the owner of a group. If the group was deleted, it first makes the broker the owner. A caller can
// compare Answer.Stamp from two calls: if the values differ, a change of the owner has begun between the calls.
func (pl *Planner) claimForBroker(ctx context.Context, id string) ownership.Answer {
	return pl.Inspector.Node().Owners(ctx, []ownership.Question{{Name: entity.Name{Kind: entity.Group, ID: id}, Claim: true}})[0]
}

// checkAtBroker checks a plan for a group of the broker, in the same way as kcoord checks a plan for its own groups.
func (s *submission) checkAtBroker() error {
	g := s.atBroker
	if err := checkPlannable(g); err != nil {
		return err
	}
	s.Differing = differing(s.Changes, offsetsByPartition(g.Offsets), func(c group.OffsetChange) int64 { return c.Expected })
	subscription := g.Subscription()
	disturbsMembers := func(c group.OffsetChange) bool { return c.New >= 0 || !subscription.HasLeft(c.Topic) }
	if err := checkUnused(g); err != nil && slices.ContainsFunc(s.Changes, disturbsMembers) {
		return err
	}
	return s.outdated()
}

// differing returns the changes whose partition is not at the wanted offset. It sets their field Expected to the current offset.
func differing(changes []group.OffsetChange, current map[entity.TopicPartition]int64, wanted func(group.OffsetChange) int64) (all []group.OffsetChange) {
	for _, c := range changes {
		now, has := current[entity.PartitionOf(c.Topic, c.Partition)]
		if !has {
			now = -1
		}
		if now != max(wanted(c), -1) {
			c.Expected = now
			all = append(all, c)
		}
	}
	return all
}

// writeAtBroker sends the changes, and stops at the first error. The broker writes each request as one batch of limited size.
func (pl *Planner) writeAtBroker(ctx context.Context, b cluster.Brokers, r group.SetOffsets) error {
	const maxRequest, recordOverhead = 512 << 10, 80
	topicIDs := map[string][16]byte{}
	for _, c := range r.Changes {
		if c.New >= 0 {
			topicIDs[c.Topic] = c.TopicID
		}
	}
	for _, deletes := range []bool{false, true} {
		send := func(some []cluster.Offset) error {
			if deletes {
				return cluster.DeleteOffsets(ctx, b, r.Group, some)
			}
			return cluster.CommitOffsets(ctx, b, r.Group, some, topicIDs)
		}
		changes := slices.DeleteFunc(slices.Clone(r.Changes), func(c group.OffsetChange) bool {
			deletesNothing := c.New < 0 && c.Expected < 0
			return (c.New < 0) != deletes || deletesNothing
		})
		for len(changes) > 0 {
			p := &history.Passage{ID: rand.Uint64(), By: r.By, IsPlan: true, Detail: r.Detail}
			var some []cluster.Offset
			for size := 0; len(changes) > 0 && size < maxRequest; changes = changes[1:] {
				c := changes[0]
				size += recordOverhead + len(r.Group) + len(c.Topic) + len(c.Metadata)
				some = append(some, cluster.Offset{Topic: c.Topic, Partition: c.Partition, LeaderEpoch: c.LeaderEpoch, Offset: c.New, Metadata: c.Metadata})
				if !deletes {
					p.Marks = append(p.Marks, history.Mark(c.Partition, c.New))
				}
			}
			pl.Inspector.Node().Watcher().Announce(r.Group, p)
			err := repeatAfterTimeout(func() error { return send(some) })
			pl.Inspector.Node().Watcher().Announce(r.Group, p.Answered(err == nil || errors.Is(err, kerr.TopicAuthorizationFailed)))
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// repeatAfterTimeout repeats a write that times out, so that the brokers have time to notice a dead replica. Giving up would be
// misleading: Kafka 3 keeps the timed-out commit in its log, and starts to serve it after the next election. Each attempt takes
// offsets.commit.timeout.ms, by default five seconds.
func repeatAfterTimeout(write func() error) error {
	const attempts = 4
	err := write()
	for i := 1; i < attempts && errors.Is(err, kerr.RequestTimedOut); i++ {
		err = write()
	}
	return err
}

// readBack reads the group's offsets from the broker after a plan was written. It returns nil only if they include all changes of
// the plan. The argument failure is the error of the writes, or nil.
func readBack(ctx context.Context, b cluster.Brokers, s *submission, failure error) error {
	offsets, err := inspect.OffsetsAtBroker(ctx, b, s.Group)
	if err != nil {
		return status.Errorf(codes.Aborted, "kcoord cannot tell whether the broker has the changes of group %q, so check it with kcoord offsets list: %v", s.Group, topicinfo.Explain(err))
	}
	current := offsetsByPartition(offsets)
	missing := differing(s.Changes, current, func(c group.OffsetChange) int64 { return c.New })
	missing = append(missing, withOtherMetadata(s.Changes, offsets)...)
	refusal, isRefused := errors.AsType[*kerr.Error](failure)
	isRefused = isRefused && !refusal.Retriable
	switch {
	case len(missing) == 0 && !isRefused:
		return nil
	case isRefused && len(differing(s.Changes, current, func(c group.OffsetChange) int64 { return c.Expected })) == 0:
		code, reason := refusalAtBroker(failure)
		return status.Errorf(code, "the broker has refused the plan for group %q, and nothing was changed: %s", s.Group, reason)
	case len(missing) == 0:
		return nil
	}
	_, reason := refusalAtBroker(cmp.Or(failure, errors.New("another client has committed meanwhile")))
	return status.Errorf(codes.Aborted, "the broker lacks %d of the %d changes of group %q, such as that of %s-%d, so check it with kcoord offsets list: %s",
		len(missing), len(s.Changes), s.Group, missing[0].Topic, missing[0].Partition, reason)
}

// withOtherMetadata returns the changes that set only metadata, and whose metadata differs from the broker's. For such changes,
// the offset cannot show whether they were written.
func withOtherMetadata(changes []group.OffsetChange, offsets []cluster.Offset) (all []group.OffsetChange) {
	unmoved := map[entity.TopicPartition]group.OffsetChange{}
	for _, c := range changes {
		if c.New == c.Expected {
			unmoved[entity.PartitionOf(c.Topic, c.Partition)] = c
		}
	}
	for _, o := range offsets {
		if c, has := unmoved[o.TopicPartition()]; has && o.Offset == c.New && o.Metadata != c.Metadata {
			all = append(all, c)
		}
	}
	return all
}

// refusalAtBroker converts the error of a write at the broker to a gRPC code and a message that says what to do.
func refusalAtBroker(err error) (codes.Code, string) {
	is := func(all ...error) bool {
		return slices.ContainsFunc(all, func(e error) bool { return errors.Is(err, e) })
	}
	switch {
	case is(kerr.GroupAuthorizationFailed):
		return codes.PermissionDenied, "kcoord's account needs the right Read on the group to set offsets, and Delete to delete them"
	case is(kerr.RequestTimedOut):
		return codes.FailedPrecondition, "the commit has timed out, and may still take effect until the group commits again"
	case is(kerr.TopicAuthorizationFailed):
		return codes.PermissionDenied, "kcoord's account needs the right Read on the group's topics"
	case is(kerr.UnknownTopicID):
		return codes.FailedPrecondition, "a topic was deleted since the plan was made, so make a new plan"
	case is(kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.StaleMemberEpoch, kerr.NonEmptyGroup, kerr.GroupSubscribedToTopic):
		return codes.FailedPrecondition, "a member has joined, so stop the group's consumers"
	}
	return codes.FailedPrecondition, fmt.Sprint(err)
}

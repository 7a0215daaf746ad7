package plans

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// submitImport submits a plan for a group that the broker owns, and makes kcoord the owner.
func (pl *Planner) submitImport(ctx context.Context, s *submission, mayOverwrite bool) (err error) {
	if pl.ImportRefusal != nil {
		return pl.ImportRefusal
	}
	if !s.DryRun { // let the watcher catch up now: it ignores the broker's unread changes once kcoord owns the group
		_ = inspect.SyncWatcher(ctx, pl.Inspector.Node(), s.Group, inspect.ListPatience)
	}
	if !s.isUnchecked {
		atBroker, err := pl.checkImport(ctx, s.Group, s.Changes, mayOverwrite)
		if err != nil {
			return err
		}
		if s.Replaced = replacedBy(s.Changes, atBroker); s.Replaced != nil && mayOverwrite {
			s.Records = coordinator.LetMirrorReplace(atBroker)
		}
	}
	s.IsImport, s.IsTake = true, s.Replaced == nil
	s.OffsetsSet, err = inspect.AskGroup[group.OffsetsSet](context.WithoutCancel(ctx), pl.Inspector.Coordinator, s.SetOffsets)
	return err
}

// checkImport returns the broker's offsets of a group, or an error unless kcoord may take over the group by applying these changes.
// The changes must cover every offset that the broker has, because consumers would skip records in any partition that is left out.
// A group whose members reach the broker through kcoord needs `kcoord groups take` instead.
func (pl *Planner) checkImport(ctx context.Context, id string, changes []group.OffsetChange, mayOverwrite bool) ([]cluster.Offset, error) {
	b := pl.Inspector.Brokers()
	if b == nil {
		return nil, inspect.AtBrokerError{ID: id}
	}
	ctx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
	defer cancel()
	g, err := cluster.FindGroup(ctx, b, id)
	if err != nil {
		return nil, status.Error(codes.Unavailable, topicinfo.Explain(err).Error())
	}
	s, err := pl.Inspector.Node().Inspect(ctx, entity.Name{Kind: entity.Group, ID: id})
	if err != nil {
		return nil, inspect.Status(err)
	}
	planned := map[entity.TopicPartition]int64{}
	for _, c := range changes {
		if c.New >= 0 {
			planned[entity.PartitionOf(c.Topic, c.Partition)] = c.New
		}
	}
	offsets := slices.DeleteFunc(slices.Clone(g.Offsets), func(o cluster.Offset) bool { return o.Offset < 0 })
	missing := slices.IndexFunc(offsets, func(o cluster.Offset) bool {
		_, isPlanned := planned[o.TopicPartition()]
		return !isPlanned
	})
	higher := slices.IndexFunc(offsets, func(o cluster.Offset) bool { return o.Offset > planned[o.TopicPartition()] })
	switch take := (audit.Move{}).Command(id); {
	case g.GroupType == "streams", g.GroupType == "share":
		return nil, status.Errorf(codes.FailedPrecondition, "group %q is a %s group, which stays with the broker: use Kafka's tools on it", id, g.GroupType)
	case s.Move != nil:
		return nil, status.Errorf(codes.FailedPrecondition, "group %q is being moved: wait until kcoord groups list shows its new owner", id)
	case slices.ContainsFunc(g.Members, func(m string) bool { return !s.Askers[m].IsZero() }):
		return nil, status.Errorf(codes.FailedPrecondition, "group %q has members that pass through kcoord to the broker: stop them, or run `%s`", id, take)
	case missing >= 0:
		return nil, status.Errorf(codes.FailedPrecondition, "the broker owns group %q, and the plan lacks its offset of %s-%d: first run `%s`",
			id, offsets[missing].Topic, offsets[missing].Partition, take)
	case higher >= 0 && !mayOverwrite:
		o := offsets[higher]
		return nil, status.Errorf(codes.FailedPrecondition, "the broker owns group %q, and has offset %d for %s-%d, but the import has %d: "+
			"to keep the higher offset, first run `%s`; to lower it, add --overwrite", id, o.Offset, o.Topic, o.Partition, planned[o.TopicPartition()], take)
	}
	return offsets, nil
}

// changesFromBroker returns the changes. If they are an import, Expected has the broker's offset instead of kcoord's, provided that
// kcoord could read it.
func (s submission) changesFromBroker() []group.OffsetChange {
	if !s.IsImport || s.isUnchecked {
		return s.Changes
	}
	changes := slices.Clone(s.Changes)
	for i, c := range changes {
		if s.IsTake {
			changes[i].Expected = c.New
		} else if before, has := s.Replaced[entity.PartitionOf(c.Topic, c.Partition)]; has {
			changes[i].Expected = before.Offset
		}
	}
	return changes
}

// warnOfLowering returns a warning if an import lowers the broker's offsets. The plan does not show those offsets.
func (s submission) warnOfLowering() []string {
	if s.Replaced == nil {
		return nil
	}
	for _, c := range s.changesFromBroker() {
		if c.New < c.Expected {
			return []string{fmt.Sprintf("the import lowers offsets that group %q has at the broker, such as that of %s-%d from %d to %d",
				s.Group, c.Topic, c.Partition, c.Expected, c.New)}
		}
	}
	return nil
}

// replacedBy returns the broker's offsets by partition. It returns nil if each change sets the offset that the broker already
// has.
func replacedBy(changes []group.OffsetChange, atBroker []cluster.Offset) map[entity.TopicPartition]history.Position {
	all := map[entity.TopicPartition]history.Position{}
	for _, o := range atBroker {
		all[o.TopicPartition()] = history.Position{Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: o.Metadata}
	}
	for _, c := range changes {
		if before, has := all[entity.PartitionOf(c.Topic, c.Partition)]; !has || before.Offset != c.New {
			return all
		}
	}
	return nil
}

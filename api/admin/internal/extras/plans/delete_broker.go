package plans

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"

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

// DeleteAtBroker deletes one of the broker's groups if the group has no members, and returns the deleted offsets. It refuses
// unless these offsets can be restored from the history. If the error has the code Aborted, the broker may have deleted the group
// nevertheless.
func (pl *Planner) DeleteAtBroker(ctx context.Context, id string, by history.Actor) (deleted []group.OffsetChange, _ error) {
	b, n := pl.Inspector.Brokers(), pl.Inspector.Node()
	if b == nil {
		return nil, inspect.AtBrokerError{ID: id}
	}
	g, err := pl.readGroup(ctx, id, true)
	switch {
	case err != nil:
		return nil, err
	case g.Code != 0:
		return nil, inspect.GroupStatus(g.Code, id)
	}
	if err := checkUnused(g); err != nil {
		return nil, err
	}
	if err := pl.saveOffsets(ctx, g); err != nil {
		return nil, err
	}
	if pl.claimForBroker(ctx, id).Owner != ownership.Broker {
		return nil, status.Errorf(codes.Unavailable, "the owner of group %q is changing: try again", id)
	}

	ctx = context.WithoutCancel(ctx)
	p := &history.Passage{ID: rand.Uint64(), By: by}
	n.Watcher().Announce(id, p)
	err = cluster.DeleteGroup(ctx, b, id)
	if errors.Is(err, kerr.GroupIDNotFound) {
		err = nil
	}
	n.Watcher().Announce(id, p.Answered(err == nil))
	_ = inspect.SyncWatcher(ctx, n, id, inspect.ListPatience) // wait until the history has the deletion; otherwise a crash could lose the record of who deleted the group
	for _, o := range g.Offsets {
		deleted = append(deleted, group.OffsetChange{Topic: o.Topic, Partition: o.Partition, Expected: o.Offset, New: -1})
	}
	if err == nil && n.HasGroup(id) {
		return deleted, status.Errorf(codes.Aborted, "the broker has deleted group %q, but it has moved to kcoord meanwhile: check it with kcoord groups describe", id)
	}
	return deleted, deletionStatus(id, err)
}

// saveOffsets stores the current offsets of one of the broker's groups in the history, so that they can be restored. It fails
// unless the stored offsets are exactly those in g.
func (pl *Planner) saveOffsets(ctx context.Context, g *inspect.Group) error {
	n := pl.Inspector.Node()
	if !inspect.IsWatching(n) || !n.HasHistory() || len(g.ID) > history.MaxID {
		return status.Errorf(codes.FailedPrecondition,
			"kcoord keeps no history of the broker's group %q, so it could not restore it: turn on watch.enable and history.enable, or delete it with kafka-consumer-groups", g.ID)
	}
	ctx, cancel := context.WithTimeout(ctx, planPatience)
	defer cancel()
	err := pl.verify(ctx, g.ID, planPatience)
	if n.Watcher().Status().Sampled != nil { // the watcher polls the broker, and polls miss the offsets of topics that ACLs hide from kcoord
		coordinator := cluster.CoordinatorOf(pl.Inspector.Brokers(), entity.Name{Kind: entity.Group, ID: g.ID})
		checkErr := cluster.CheckNoHiddenTopics(ctx, coordinator, g.ID, func() ([]cluster.ACLs, error) { return cluster.TopicACLs(ctx, coordinator) })
		if errors.Is(checkErr, cluster.ErrHiddenOffsets) { // this can also be why verify has failed, and its advice is better
			return status.Errorf(codes.FailedPrecondition, "group %q was not deleted, because %v, or delete the group with kafka-consumer-groups", g.ID, checkErr)
		}
		err = cmp.Or(err, checkErr)
	}
	var saved []history.Change
	if err == nil {
		saved, err = n.Watcher().Save(ctx, g.ID)
	}
	if err != nil {
		return status.Errorf(codes.Unavailable, "group %q was not deleted, because kcoord could not store its offsets: %v", g.ID, err)
	}
	offsets := map[entity.TopicPartition]int64{}
	for _, c := range saved {
		if c.After.Offset >= 0 {
			offsets[entity.PartitionOf(c.Topic, c.Partition)] = c.After.Offset
		}
	}
	if !maps.Equal(offsets, offsetsByPartition(g.Offsets)) {
		return status.Errorf(codes.FailedPrecondition,
			"group %q was not deleted, because the broker shows other offsets than the history: stop its consumers, and give kcoord's account the right Describe on its topics", g.ID)
	}
	return nil
}

// deletionStatus converts the broker's answer.
func deletionStatus(id string, err error) error {
	refusal, isAnswer := errors.AsType[*kerr.Error](err)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, kerr.GroupAuthorizationFailed):
		return status.Errorf(codes.PermissionDenied, "kcoord's account may not delete group %q: give it the right Delete on the group", id)
	case isAnswer && !refusal.Retriable:
		code, reason := refusalAtBroker(err)
		return status.Errorf(code, "the broker has refused to delete group %q: %s", id, reason)
	}
	return status.Errorf(codes.Aborted, "kcoord cannot tell whether the broker has deleted group %q, so check it with kcoord groups describe: %v", id, topicinfo.Explain(err))
}

package plans

import (
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// unnoticedGroups returns the groups that another tool may have reset although their history shows no event for it.
//
// That can happen if the tool advances the offsets of a group without members by only a few records. The commit then looks like a
// consumer's: Kafka's log does not say who committed, and a tool can have the same client id as a consumer. A group whose latest
// commit is older than the reset is not returned.
func (pl *Planner) unnoticedGroups(ctx context.Context, req *RestoreMany, batches []*restore.Batch, isLeftOut func(id string) bool) (ids, warnings []string, _ error) {
	resets := slices.DeleteFunc(slices.Clone(batches), func(b *restore.Batch) bool { return b.IsExact() || !b.Changes[0].IsCommit })
	if len(resets) == 0 {
		return nil, nil, nil
	}
	n := pl.Inspector.Node()
	groups, err := groupsWithoutMembers(n, req.Each.Partitions, isLeftOut)
	if err != nil {
		return nil, nil, status.Errorf(codes.Unavailable, "the history may lack the latest changes, so try again later: %v", err)
	}
	since := req.since()
	if since.IsZero() {
		since = resets[0].First()
	}
	isPolling := inspect.IsWatching(n) && n.Watcher().Status().Sampled != nil
	before := resets[0].First()
	var simultaneous []string
	for _, g := range groups {
		isAround := slices.ContainsFunc(resets, func(b *restore.Batch) bool { return b.IsAround(g.committed) })
		if !isAround && (g.committed.Before(since) || !g.committed.After(g.emptied)) {
			continue
		}
		events, err := inspect.ReadHistory(ctx, n, g.id, history.Query{Kinds: restore.Evidence})
		if err != nil {
			return nil, nil, err
		}
		mayInclude := func(b *restore.Batch) bool {
			if g.isOwn {
				return !b.HasSparedOwn(events)
			}
			return isAround || isPolling || !b.HasSpared(events)
		}
		if !slices.ContainsFunc(resets, mayInclude) || !isAround && restore.IsNewer(events, resets[len(resets)-1].Last()) {
			continue
		}
		ids = append(ids, g.id)
		if isAround {
			simultaneous = append(simultaneous, g.id)
		}
		if g.committed.Before(before) {
			before = g.committed
		}
	}
	if ids == nil && !inspect.IsWatching(n) {
		return nil, nil, nil
	}
	var examples string
	if simultaneous != nil {
		slices.Sort(simultaneous)
		examples = fmt.Sprintf(" (these committed at the same time: %s)", groupNames(simultaneous))
	}
	return ids, []string{fmt.Sprintf("the plan may lack groups that use assign(), because their reset can look like progress%s: %s", examples, compareAdvice(before))}, nil
}

// groupWithoutMembers is an empty group. committed is the time of its latest commit. emptied is the time when its last member
// left, and may be zero.
type groupWithoutMembers struct {
	id                 string
	isOwn              bool
	committed, emptied time.Time
}

// groupsWithoutMembers returns the groups that have no members, have an offset for one of the partitions, and pass isWanted. It
// searches both kcoord's groups and the broker's.
func groupsWithoutMembers(n *coordinator.Node, partitions inspect.Selection, isWanted func(id string) bool) (found []groupWithoutMembers, _ error) {
	isSelected := func(o entity.Offset) bool { return partitions.Has(o.Topic, o.Partition) }
	visitOwn := func(g group.Scanned) {
		if g.Members != nil || !isWanted(g.ID) || !slices.ContainsFunc(g.Offsets, isSelected) {
			return
		}
		var latest int64 // g.Committed is unknown for an evicted group
		for _, o := range g.Offsets {
			latest = max(latest, o.Committed)
		}
		found = append(found, groupWithoutMembers{g.ID, true, time.UnixMilli(latest), g.Emptied})
	}
	visitWatched := func(g lag.Scanned) {
		if g.Members == 0 && isWanted(g.ID) && slices.ContainsFunc(g.Offsets, isSelected) {
			found = append(found, groupWithoutMembers{g.ID, false, g.Committed, g.Rebalanced})
		}
	}
	for shard := range int(n.Partitions()) {
		err := n.ScanGroups(shard, visitOwn)
		if err == nil && inspect.IsWatching(n) {
			err = n.Watcher().Scan(shard, visitWatched)
		}
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

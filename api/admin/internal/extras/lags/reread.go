package lags

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/panics"
)

// Reread implements lag.Source.
func (s nodeSource) Reread(began time.Time, groups []lag.Suspect, visit func(lag.Scanned)) (err error) {
	ctx, cancel := stepContext(began)
	defer cancel()
	var watched []string
	var shares []lag.Suspect
	own := map[int][]string{} // by shard
	for _, g := range groups {
		switch {
		case g.IsShare:
			shares = append(shares, g)
		case g.IsAtBroker:
			watched = append(watched, g.ID)
		default:
			own[g.Shard] = append(own[g.Shard], g.ID)
		}
	}
	if len(watched) > 0 {
		err = s.node.Watcher().ScanVerified(ctx, watched, visit)
	}
	if len(shares) > 0 {
		all, _ := s.logs.shares.all()
		err = cmp.Or(err, readAgain(inspect.Of(s.node).ReadAgain).visit(ctx, all, shares, visit))
	}
	for shard, ids := range own {
		var panicked error
		scanErr := s.node.ScanSomeGroups(shard, ids, func(g group.Scanned) {
			if !g.IsUnreadable && panicked == nil {
				panicked = panics.Catch(func() { visit(scanned(g)) })
			}
		})
		err = cmp.Or(panicked, err, scanErr)
	}
	return err
}

// OffsetReader reads the offsets of a group from its coordinator, like inspect.Inspector.
type OffsetReader interface {
	AddOffsets(context.Context, *inspect.Group) error
}

// ConfirmLosses checks whether records were really deleted before a group read them. If Measure has found committed offsets below
// the log start offset, ConfirmLosses reads the group's offsets again. The first read came before the read of the log start, so
// the group may have committed in between. After an error, no records count as lost.
func (l *Logs) ConfirmLosses(ctx context.Context, from OffsetReader, g *inspect.Group, partitions []Partition) error {
	if !slices.ContainsFunc(partitions, func(p Partition) bool { return p.isBelowStart() }) {
		return nil
	}
	again := &inspect.Group{ID: g.ID, Type: g.Type, IsAtBroker: g.IsAtBroker}
	err := from.AddOffsets(ctx, again)
	err = cmp.Or(err, again.BrokerFailure())
	offsets := make(map[entity.TopicPartition]cluster.Offset, len(again.Offsets))
	for _, o := range again.Offsets {
		offsets[o.TopicPartition()] = o
	}
	for i := range partitions {
		p := &partitions[i]
		switch o, has := offsets[p.TopicPartition]; {
		case !p.isBelowStart():
		case !has:
			p.lost = 0
		case o.Offset != p.Offset:
			log := *p.Log
			log.End = max(log.End, o.Offset) // log.End was read before o.Offset, so the group may have committed beyond it since
			p.Offset, p.LeaderEpoch, p.Metadata = o.Offset, o.LeaderEpoch, o.Metadata
			p.measure(log, l.SomeAges.Known(p.TopicPartition, log), time.Now().UnixMilli())
		}
	}
	if err != nil {
		return fmt.Errorf("records may be lost, but the offsets could not be read again: %s", status.Convert(err).Message())
	}
	return nil
}

// isBelowStart reports whether the broker has deleted the record at the group's offset. It is always false for a share group,
// because such a group's start offset can be stale.
func (p *Partition) isBelowStart() bool {
	return p.Log != nil && !p.isShare && p.Offset >= 0 && p.Offset < p.Log.Start
}

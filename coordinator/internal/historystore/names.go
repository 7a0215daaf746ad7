package historystore

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/history"
)

// GroupsWithEvents returns the groups that have exact events, including deleted ones, in any order.
func (k *Keeper) GroupsWithEvents(ctx context.Context) ([]string, error) {
	stores := k.stores[:len(k.groups)]
	if err := awaitDurable(ctx, stores...); err != nil {
		return nil, err
	}
	ids := map[string]bool{}
	for _, s := range stores {
		// A walk moves events from the stream Events to the later ones, so this order misses none.
		prefixes := [][]byte{history.Deletions.Prefix(), history.Events.Prefix(), minorEvents.Prefix(), majorEvents.Prefix()}
		err := s.loadPrefixes(prefixes, func(r record) {
			if r.Kind == entity.Group {
				ids[r.ID] = true
			}
		})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return nil, err
		}
	}
	return slices.Collect(maps.Keys(ids)), nil
}

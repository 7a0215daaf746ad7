package historystore

import (
	"context"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// MarkRestored adds an event to each group of a restored log. The event says that the log was complete up to the time in the
// argument until. Each group needs its own event, because histories are trimmed separately. A shared event could be dropped while
// a group still has offsets from before the restore.
func (k *Keeper) MarkRestored(until time.Time) error {
	if !k.config.Load().Enabled {
		return nil
	}
	const groupsPerStep = 2000
	now := time.Now()
	value := history.AppendEvent(nil, history.Event{At: now, Kind: history.Restored, Since: until})
	for i, s := range k.groups {
		all, err := shards.Ask[[]string](s, group.Request(group.IDs{}))
		if err != nil {
			return err
		}
		for ids := range slices.Chunk(slices.DeleteFunc(all, func(id string) bool { return len(id) > history.MaxID }), groupsPerStep) {
			records := make([]history.Record, len(ids))
			for j, id := range ids {
				key := history.Key{Stream: history.Events, Name: entity.Name{Kind: entity.Group, ID: id}, At: now}
				records[j] = history.Record{Key: key.Bytes(), Value: value}
			}
			if err := k.stores[i].put(context.Background(), records); err != nil {
				return err
			}
		}
	}
	return nil
}

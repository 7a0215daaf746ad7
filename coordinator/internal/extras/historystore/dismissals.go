package historystore

import (
	"context"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// dismissalKind is the entity kind under which the history stores that an operator has dismissed a group's findings (reported
// problems). The value is stored on disk, so it must never change. With a kind of their own, the dismissals do not count towards
// the group's limit of disk space.
const dismissalKind entity.Kind = 'd'

// AddDismissal stores that an operator has dismissed some events of a group, and waits until that is durable.
func (k *Keeper) AddDismissal(ctx context.Context, shard int, id string, by history.Actor, events []history.EventID) error {
	e := history.Event{At: time.Now(), Kind: history.Dismissal, By: by, Dismisses: events}
	key := history.Key{Stream: history.Events, Name: entity.Name{Kind: dismissalKind, ID: id}, At: e.At, Sequence: uint64(events[0])}
	r := history.Record{Key: key.Bytes(), Value: history.AppendEvent(nil, e)}
	key.Kind = entity.Group // report the event to Keeper.Written as the group's own, because it can change the group's diagnosis
	var b Batch
	b.AddEvent(r, history.Written{Key: key, Bytes: len(r.Key) + len(r.Value)})
	return k.Write(ctx, shard, &b)
}

package historystore

import (
	"context"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// dismissalKind is the entity kind under which the history stores a group's dismissed findings. It is stored, so it never
// changes. As a separate entity, the dismissals do not use up the group's share of the disk space.
const dismissalKind entity.Kind = 'd'

// AddDismissal stores that an operator has dismissed some events of a group, and waits until that is durable.
func (k *Keeper) AddDismissal(ctx context.Context, shard int, id string, by history.Actor, events []history.EventID) error {
	e := history.Event{At: time.Now(), Kind: history.Dismissal, By: by, Dismisses: events}
	key := history.Key{Stream: history.Events, Name: entity.Name{Kind: dismissalKind, ID: id}, At: e.At, Sequence: uint64(events[0])}
	r := history.Record{Key: key.Bytes(), Value: history.AppendEvent(nil, e)}
	key.Kind = entity.Group // announce the event under the group's name, because it can change the group's findings
	var b Batch
	b.AddEvent(r, history.Written{Key: key, Bytes: len(r.Key) + len(r.Value)})
	return k.Write(ctx, shard, &b)
}

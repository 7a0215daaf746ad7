package historystore

import (
	"context"

	"github.com/kcoord/kcoord/internal/model/history"
)

// AddLogStarts records that a commit has moved out-of-range offsets. These offsets were below their partitions' log start
// offsets, and are now at or above them. AddLogStarts waits until the record is durable. The argument commit is the key of the
// commit's event.
func (k *Keeper) AddLogStarts(ctx context.Context, shard int, commit history.Key, starts []history.LogStart) error {
	const unusedByJournals = 1 << 61
	key := commit
	key.Sequence ^= unusedByJournals
	e := history.Event{At: starts[0].Commit, Kind: history.Committed, Starts: starts}
	r := history.Record{Key: key.Bytes(), Value: history.AppendEvent(nil, e)}
	var b Batch
	b.AddEvent(r, history.Written{Key: key, Bytes: len(r.Key) + len(r.Value), Hint: history.HintOf(&e)})
	return k.Write(ctx, shard, &b)
}

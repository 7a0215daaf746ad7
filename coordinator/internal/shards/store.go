package shards

import (
	"context"

	"github.com/kcoord/kcoord/storage"
)

// Store appends a record to a log without a state machine, and waits until it is durable. It opens the log each time,
// because that recovers it after a failed write.
func Store(ctx context.Context, b storage.Backend, id storage.ShardID, record storage.Record) error {
	durable := make(chan error, 1)
	log, err := b.Open(id, func(_ storage.Offset, err error) {
		select {
		case durable <- err:
		default:
		}
	})
	if err != nil {
		return err
	}
	if err := log.Append([]storage.Record{record}); err != nil {
		return err
	}
	select {
	case err := <-durable:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

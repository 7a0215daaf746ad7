package accidents

import (
	"context"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/lag"
)

// Brokers finds the start offsets of partitions. The ranges that it returns together with an error are still valid.
type Brokers interface {
	Ranges(ctx context.Context, topics []string) (lag.Ranges, error)
}

// brokerTimeout limits how long one search for accidental changes of offsets waits for the brokers. It is short, because such
// accidents must be reported even while a broker hangs.
const brokerTimeout = 1500 * time.Millisecond

// newLogCache returns a cache of the partitions' start and end offsets, for one round of the search for accidents.
func newLogCache(brokers Brokers, known lag.Ranges) *inspect.RangeCache {
	deadline := time.Now().Add(brokerTimeout)
	ask := func(ctx context.Context, topics []string) (lag.Ranges, error) {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		return brokers.Ranges(ctx, topics)
	}
	return &inspect.RangeCache{Ask: ask, Known: known}
}

package accidents

import (
	"context"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/lag"
)

// Brokers finds the starts of logs. After an error, the returned ranges count nevertheless.
type Brokers interface {
	Ranges(ctx context.Context, topics []string) (lag.Ranges, error)
}

// brokerTimeout is the time for which one round may ask the brokers. Accidents must be reported while a broker hangs.
const brokerTimeout = 1500 * time.Millisecond

// newLogCache returns the ranges for one round.
func newLogCache(brokers Brokers, known lag.Ranges) *inspect.RangeCache {
	deadline := time.Now().Add(brokerTimeout)
	ask := func(ctx context.Context, topics []string) (lag.Ranges, error) {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		return brokers.Ranges(ctx, topics)
	}
	return &inspect.RangeCache{Ask: ask, Known: known}
}

package feed

import (
	"context"
	"slices"
	"sync"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/lag"
)

// rangeCache asks for the ranges of each topic at most once, and for none after a timeout. It lives for one call.
type rangeCache struct {
	brokers inspect.LogRanges

	mu       sync.Mutex
	answers  map[string]rangeAnswer
	timedOut error
}

type rangeAnswer struct {
	partitions map[int32]lag.Range
	err        error
}

func (c *rangeCache) SharedRanges(ctx context.Context, topics []string) (_ lag.Ranges, failure error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	missing := slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		_, has := c.answers[topic]
		return has
	})
	found, err := lag.Ranges{}, c.timedOut
	if len(missing) > 0 && err == nil {
		found, err = c.brokers.SharedRanges(ctx, missing)
		if ctx.Err() != nil {
			c.timedOut = err
		}
	}
	for _, topic := range missing {
		c.answers[topic] = rangeAnswer{found[topic], err}
	}
	ranges := lag.Ranges{}
	for _, topic := range topics {
		ranges[topic] = c.answers[topic].partitions
		if err := c.answers[topic].err; err != nil {
			failure = err
		}
	}
	return ranges, failure
}

package inspect

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/kcoord/kcoord/internal/extras/lag"
)

// LogRanges finds the start and end offsets of partitions. The ranges that it returns together with an error are still valid.
// Callers must not change them.
type LogRanges interface {
	SharedRanges(ctx context.Context, topics []string) (lag.Ranges, error)
}

// RangeCache asks for the offset ranges of each topic at most once, and stops asking after a timeout. It serves one pass over
// many groups, and is safe for concurrent use.
type RangeCache struct {
	Ask   func(ctx context.Context, topics []string) (lag.Ranges, error)
	Known lag.Ranges // ranges that the caller has already; their topics need no request

	mu       sync.Mutex
	answers  map[string]rangeAnswer
	timedOut error
}

type rangeAnswer struct {
	partitions map[int32]lag.Range
	err        error
}

// SharedRanges implements LogRanges. If the error is nil, a topic that has no partitions in the result does not exist.
func (c *RangeCache) SharedRanges(ctx context.Context, topics []string) (_ lag.Ranges, failure error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.answers == nil {
		c.answers = map[string]rangeAnswer{}
	}
	missing := map[string]bool{}
	for _, topic := range topics {
		if partitions := c.Known[topic]; partitions != nil {
			c.answers[topic] = rangeAnswer{partitions: partitions}
		} else if _, isAsked := c.answers[topic]; !isAsked {
			missing[topic] = true
		}
	}
	found, err := lag.Ranges{}, c.timedOut
	if len(missing) > 0 && err == nil {
		found, err = c.Ask(ctx, slices.Collect(maps.Keys(missing)))
		if ctx.Err() != nil {
			c.timedOut = err
		}
	}
	for topic := range missing {
		c.answers[topic] = rangeAnswer{found[topic], err}
	}
	ranges := lag.Ranges{}
	for _, topic := range topics {
		ranges[topic] = c.answers[topic].partitions
		failure = cmp.Or(failure, c.answers[topic].err)
	}
	return ranges, failure
}

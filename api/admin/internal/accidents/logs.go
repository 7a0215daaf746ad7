package accidents

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/kcoord/kcoord/internal/lag"
)

// Brokers finds the starts of logs. After an error, the returned ranges count nevertheless.
type Brokers interface {
	Ranges(ctx context.Context, topics []string) (lag.Ranges, error)
}

// brokerTimeout is the time for which one round may ask the brokers. Accidents must be reported while a broker hangs.
const brokerTimeout = 1500 * time.Millisecond

// logCache asks for the ranges of each topic at most once. It lives for one round.
type logCache struct {
	brokers  Brokers
	known    lag.Ranges // from the caller; it is only read
	deadline time.Time

	mu     sync.Mutex
	asked  lag.Ranges // nil for a topic without an answer
	failed map[string]bool
}

func newLogCache(brokers Brokers, known lag.Ranges) *logCache {
	return &logCache{brokers: brokers, known: known, deadline: time.Now().Add(brokerTimeout), asked: lag.Ranges{}, failed: map[string]bool{}}
}

// get returns the ranges of some topics. If the result is complete, the topics that it lacks do not exist.
func (l *logCache) get(ctx context.Context, topics []string) (_ lag.Ranges, isComplete bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	missing := map[string]bool{}
	for _, topic := range topics {
		if _, isAsked := l.asked[topic]; !isAsked && l.known[topic] == nil {
			missing[topic] = true
		}
	}
	if len(missing) > 0 {
		ctx, cancel := context.WithDeadline(ctx, l.deadline)
		defer cancel()
		found, err := l.brokers.Ranges(ctx, slices.Collect(maps.Keys(missing)))
		for topic := range missing {
			l.asked[topic], l.failed[topic] = found[topic], err != nil
		}
	}
	ranges, isComplete := lag.Ranges{}, true
	for _, topic := range topics {
		ranges[topic] = l.known[topic]
		if ranges[topic] == nil {
			ranges[topic] = l.asked[topic]
		}
		isComplete = isComplete && !l.failed[topic]
	}
	return ranges, isComplete
}

package topicinfo

import (
	"context"
	"slices"

	"github.com/kcoord/kcoord/internal/wait"
)

// sharedRequest lets concurrent calls about topics share their requests to the brokers. A reset of many groups asks for
// the same topics thousands of times.
type sharedRequest[T any] struct {
	batcher wait.Batcher[[]string, sharedResult[T]]
}

type sharedResult[T any] struct {
	value   T
	err     error
	callers int
}

// do calls ask once for the topics of several concurrent callers, and returns the result. It never joins a call that is already
// in flight, so the result is fresh. All callers must pass the same function as ask. The result may include the topics of other
// callers, and must not be changed.
func (s *sharedRequest[T]) do(ctx context.Context, topics []string, ask func(context.Context, []string) (T, error)) (T, error) {
	r, ok := s.batcher.Do(topics, func(all [][]string) sharedResult[T] {
		value, err := ask(ctx, slices.Compact(slices.Sorted(slices.Values(slices.Concat(all...)))))
		return sharedResult[T]{value, err, len(all)}
	})
	if !ok || r.err != nil && r.callers > 1 { // the error may concern another caller's topics or context
		return ask(ctx, topics)
	}
	return r.value, r.err
}

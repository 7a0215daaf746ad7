package history

import "context"

// TopicDeleted is the Detail of offsets that were deleted together with their topic.
const TopicDeleted = "the topic was deleted"

type actorKey struct{}

// WithActor returns a context that names the operator behind a call.
func WithActor(ctx context.Context, by Actor) context.Context {
	return context.WithValue(ctx, actorKey{}, by)
}

// ActorOf returns the actor of WithActor, or the zero Actor.
func ActorOf(ctx context.Context) Actor {
	by, _ := ctx.Value(actorKey{}).(Actor)
	return by
}

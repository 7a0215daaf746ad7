package cluster

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// RequestorFunc is a function that implements kmsg.Requestor. The method RequestWith of each request accepts it, and
// returns the response with its type.
type RequestorFunc func(context.Context, kmsg.Request) (kmsg.Response, error)

// Request implements kmsg.Requestor.
func (f RequestorFunc) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return f(ctx, req)
}

// Broker returns a requestor that sends each request to the given node, without retries. The node may be AnyBroker.
func Broker(s Sender, node int32) RequestorFunc {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) { return s.Send(ctx, node, req) }
}

// CoordinatorOf sends requests to the broker that coordinates a group or transactional id. See Client.Coordinator for its
// retries.
func CoordinatorOf(b Brokers, name entity.Name) RequestorFunc {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		return b.Coordinator(ctx, name, req)
	}
}

// WithTimeout limits the time of each request.
func (f RequestorFunc) WithTimeout(d time.Duration) RequestorFunc {
	return func(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
		ctx, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		return f(ctx, req)
	}
}

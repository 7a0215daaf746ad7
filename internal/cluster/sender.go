package cluster

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// AnyBroker is the node id for requests that every broker can answer.
const AnyBroker int32 = -1

// ClientID is the client id in the requests of a Sender. If such a request passes through a sidecar, the sidecar must forward it
// to its broker unchanged. Any client can use this id, so it does not prove that kcoord sent the request; see package nodekey.
const ClientID = "kcoord-to-broker"

// Sender sends requests to the brokers with kcoord's account. It is safe for concurrent use.
type Sender interface {
	// Send sends a request once, in the highest version that the broker supports. If the request already has a version above 0,
	// that is the upper limit. If the broker lacks the API, the error wraps ErrUnsupported. If the error is neither that nor a
	// NotSent, the broker may still handle the request.
	Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error)
}

// Brokers is a Sender that also finds the right broker. See Client for its methods.
type Brokers interface {
	Sender
	Coordinator(ctx context.Context, name entity.Name, req kmsg.Request) (kmsg.Response, error)
	Leader(ctx context.Context, topic string, partition int32, req kmsg.Request) (kmsg.Response, error)
	Each(ctx context.Context, req kmsg.Request) ([]kmsg.Response, error)
}

// ErrUnsupported means that a broker does not have an API.
var ErrUnsupported = errors.New("the broker does not support the request")

// ErrBehindKcoord means that another kcoord coordinates the groups, so this kcoord must not watch them through
// __consumer_offsets. At most, that topic contains copies of the offsets, which the other kcoord writes with a delay. These
// copies name no members, so they look like the commits of an admin tool.
var ErrBehindKcoord = errors.New("a kcoord sidecar or gateway answers for the brokers, and only it has the exact history")

// NotSent is the error of a request that has not left kcoord, for example because no connection could be made.
type NotSent struct{ Cause error }

func (e NotSent) Error() string { return e.Cause.Error() }
func (e NotSent) Unwrap() error { return e.Cause }

// MayArrive reports whether the broker may still handle a request for which Send has returned err.
func MayArrive(err error) bool {
	_, isNotSent := errors.AsType[NotSent](err)
	return err != nil && !isNotSent && !errors.Is(err, ErrUnsupported)
}

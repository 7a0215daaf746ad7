// Package inspect reads groups, transactional ids and their history for the admin API. A result has the same form whether kcoord
// or the broker owns the group or id. Errors that end a call have a gRPC status.
package inspect

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/wait"
)

// Coordinator is the part of admin.Coordinator that sends requests to shards.
type Coordinator interface {
	Group(req group.Request, reply func(group.Response, error))
	EachGroup(req group.Request, reply func([]group.Response, error))
	Txn(req txn.Request, reply func(txn.Response, error))
	EachTxn(req txn.Request, reply func([]txn.Response, error))
}

// Inspector reads a group or transactional id from its coordinator, which is kcoord or the broker.
type Inspector struct {
	// CheckCommits checks whether the latest commits have skipped deleted records, and adds the result to the history. It may be
	// nil.
	CheckCommits func(context.Context, *coordinator.Node)

	Coordinator Coordinator
	// Node returns the Node behind Coordinator. It returns nil until a node is open.
	Node func() *coordinator.Node
}

// Of returns an Inspector for one Node.
func Of(n *coordinator.Node) *Inspector {
	return &Inspector{Coordinator: n, Node: func() *coordinator.Node { return n }}
}

// Await sends a request to the coordinator and waits for the response.
func Await[T any](ctx context.Context, send func(reply func(T, error))) (T, error) {
	response, err := wait.Reply(ctx, send)
	if err != nil && errors.Is(err, ctx.Err()) {
		return response, status.FromContextError(err).Err()
	}
	return response, Status(err)
}

// AskGroup sends a request to the shard of its group.
func AskGroup[T any](ctx context.Context, c Coordinator, req group.Request) (T, error) {
	r, err := Await(ctx, func(reply func(group.Response, error)) {
		c.Group(req, func(r group.Response, err error) {
			reply(r, panics.Try(func() error { return nameOwnerError(err, req, false) }))
		})
	})
	if err != nil {
		var none T
		return none, err
	}
	return r.(T), nil
}

// AskTxn sends a request to the shard of its transactional id.
func AskTxn[T any](ctx context.Context, c Coordinator, req txn.Request) (T, error) {
	r, err := Await(ctx, func(reply func(txn.Response, error)) {
		c.Txn(req, func(r txn.Response, err error) {
			reply(r, panics.Try(func() error { return nameOwnerError(err, req, true) }))
		})
	})
	if err != nil {
		var none T
		return none, err
	}
	return r.(T), nil
}

// Status converts an error of the coordinator to a gRPC status.
func Status(err error) error {
	switch {
	case err == nil, IsAtBroker(err), IsHidden(err):
		return err
	case errors.Is(err, coordinator.ErrAtBroker):
		return status.Errorf(codes.FailedPrecondition, "%v: send the request through Kafka's protocol, or move the name with kcoord groups take or kcoord txns take", err)
	case errors.Is(err, coordinator.ErrLoading), errors.Is(err, coordinator.ErrNotCoordinator):
		return status.Error(codes.Unavailable, err.Error())
	default:
		return status.Error(codes.Internal, err.Error())
	}
}

// GroupStatus converts one of Kafka's error codes for a group to a gRPC status. It returns nil for code 0.
func GroupStatus(code int16, id string) error {
	e := kerr.TypedErrorForCode(code)
	switch e {
	case nil:
		return nil
	case kerr.InvalidGroupID, kerr.OffsetMetadataTooLarge:
		return status.Errorf(codes.InvalidArgument, "group %q: %s", id, e.Message)
	case kerr.GroupIDNotFound:
		return status.Errorf(codes.NotFound, "there is no group %q", id)
	case kerr.CoordinatorLoadInProgress:
		return status.Errorf(codes.Unavailable, "group %q has records that cannot be read (kcoord groups quarantined)", id)
	}
	return status.Errorf(codes.FailedPrecondition, "group %q: %s", id, e.Message)
}

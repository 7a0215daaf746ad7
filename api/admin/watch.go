package admin

import (
	"context"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
)

// maxWatching limits how many WatchGroup streams may be open at the same time.
const maxWatching = 1000

// pausePerMember, times the number of members, is the pause between two descriptions of a consumer group. In a rebalance, each
// member changes the group with its heartbeats. Without the pause, describing a large group after each change would keep its
// shard busy.
const pausePerMember = 200 * time.Microsecond

// WatchGroup sends the state of a group and its changes. A signal from the coordinator only means that something may
// have changed. The state itself comes from an ordinary request, so it is durable. A client that does not read blocks
// only this goroutine.
func (g *groups) WatchGroup(req *adminpb.WatchGroupRequest, stream grpc.ServerStreamingServer[adminpb.DescribedGroup]) error {
	select {
	case g.watching <- struct{}{}:
		defer func() { <-g.watching }()
	default:
		return status.Errorf(codes.ResourceExhausted, "%d groups are watched already", maxWatching)
	}
	changed, stop := g.coordinator.Watch(req.GetGroup())
	defer stop()
	var last *adminpb.DescribedGroup
	for {
		o, err := g.inspector.Group(stream.Context(), req.GetGroup(), req.GetBroker())
		if err != nil {
			return err
		}
		if o.IsAtBroker {
			if last, err = g.watchAtBroker(stream, o, last); err != nil {
				return err
			}
			continue
		}
		now := described(o)
		switch {
		case now.Rebalance != nil:
		case last == nil:
			now.Rebalance = pastRebalance(stream.Context(), g.inspector.Node(), o)
		case last.Generation == now.Generation:
			now.Rebalance = last.Rebalance
		}
		if last == nil || !proto.Equal(now, last) {
			if err := stream.Send(now); err != nil {
				return err
			}
			last = now
		}
		if o.Consumer != nil {
			if err := waitFor(stream.Context(), g.draining, time.After(time.Duration(len(o.Members))*pausePerMember)); err != nil {
				return err
			}
		}
		if err := waitFor(stream.Context(), g.draining, changed); err != nil {
			return err
		}
	}
}

// watchAtBroker does one round of polling for a group that the broker owns. It sends the group's description if that has changed,
// and then waits until the next round. If the broker could not describe the group, its coordinator may just be moving. So such a
// failure is passed on to the client only if nothing has been sent yet.
func (g *groups) watchAtBroker(stream grpc.ServerStreamingServer[adminpb.DescribedGroup], found *inspect.Group, last *adminpb.DescribedGroup) (*adminpb.DescribedGroup, error) {
	ctx := stream.Context()
	now := described(found)
	isKnown := found.BrokerFailure() == nil
	if last == nil || isKnown && !proto.Equal(now, last) {
		_ = inspect.SyncWatcher(ctx, g.inspector.Node(), found.ID, inspect.ListPatience) // update the history first, because the client looks up the rebalance there after this message
		if err := stream.Send(now); err != nil {
			return nil, err
		}
		last = now
	}
	return last, waitFor(ctx, g.draining, time.After(time.Second))
}

// waitFor waits for an event. It fails if the call ends or kcoord shuts down first.
func waitFor[T any](ctx context.Context, draining <-chan struct{}, event <-chan T) error {
	select {
	case <-event:
		return nil
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	case <-draining:
		return status.Error(codes.Unavailable, "kcoord is shutting down")
	}
}

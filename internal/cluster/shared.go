package cluster

import (
	"context"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/wait"
)

// Shared returns a client whose concurrent calls about groups share their requests. A command for many groups makes
// thousands of such calls. A call never joins a request in flight, so its answer is as fresh as that of its own request.
func (c *Client) Shared() Brokers { return sharedClient{c} }

type sharedClient struct{ *Client }

// sharing is the state of Client.Shared.
type sharing struct {
	locating wait.Batcher[string, map[string]int32]
	reading  sync.Map // *readBatcher by readKind
}

type readBatcher = wait.Batcher[string, kmsg.Response]

type readKind struct {
	node int32
	api  int16
}

// Coordinator repeats a failed call alone, because the failure may concern another caller's group or context.
func (c sharedClient) Coordinator(ctx context.Context, name entity.Name, req kmsg.Request) (kmsg.Response, error) {
	if name.Kind == entity.Group && req.Key() != kmsg.LeaveGroup.Int16() {
		if resp := c.tryShared(ctx, name.ID, req); resp != nil {
			return resp, nil
		}
	}
	return c.Client.Coordinator(ctx, name, req)
}

// tryShared returns nil after a failure. The response may have other groups too, and must not be changed.
func (c sharedClient) tryShared(ctx context.Context, id string, req kmsg.Request) kmsg.Response {
	ctx, cancel := context.WithTimeout(ctx, retryFor)
	defer cancel()
	nodes, _ := c.sharing.locating.Do(id, func(ids []string) map[string]int32 { return c.nodesOf(ctx, distinct(ids)) })
	node, isFound := nodes[id]
	if !isFound {
		return nil
	}
	send := func(req kmsg.Request) kmsg.Response {
		resp, _ := c.send(ctx, node, req, coordinatorFailures...)
		return resp
	}
	widen := widenerOf(req)
	if widen == nil {
		return send(req)
	}
	batcher, _ := c.sharing.reading.LoadOrStore(readKind{node, req.Key()}, new(readBatcher))
	resp, _ := batcher.(*readBatcher).Do(id, func(ids []string) kmsg.Response {
		wide := widen(distinct(ids))
		resp := send(wide)
		if wide.Key() == kmsg.OffsetFetch.Int16() && wide.GetVersion() < firstBatchedFetch {
			return nil
		}
		return resp
	})
	return resp
}

// nodesOf leaves out the groups whose coordinators are unknown.
func (c sharedClient) nodesOf(ctx context.Context, ids []string) map[string]int32 {
	found, _ := c.locate(ctx, entity.Group, ids, strict)
	nodes := make(map[string]int32, len(found))
	for _, f := range found {
		if f.ErrorCode == 0 {
			nodes[f.Key] = f.NodeID
		}
	}
	return nodes
}

// widenerOf returns a function that makes the same request for several groups. It is nil unless the request is a plain read
// of one group.
func widenerOf(req kmsg.Request) func(ids []string) kmsg.Request {
	switch req := req.(type) {
	case *kmsg.DescribeGroupsRequest:
		if len(req.Groups) == 1 && !req.IncludeAuthorizedOperations {
			return func(ids []string) kmsg.Request { return describeRequest(ClassicGroup, ids) }
		}
	case *kmsg.OffsetFetchRequest:
		if len(req.Groups) == 1 && req.Groups[0].Topics == nil && !req.RequireStable {
			return func(ids []string) kmsg.Request { return fetchRequest(ids, IgnorePending) }
		}
	}
	return nil
}

func distinct(ids []string) []string { return slices.Compact(slices.Sorted(slices.Values(ids))) }

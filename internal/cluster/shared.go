package cluster

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/internal/wait"
)

// FewCallers is how many callers can read at once without queuing for a connection. For so few callers, Client.Shared would only
// add a delay.
const FewCallers = 8

// maxSharedNames is the most groups or topics that a call may ask for and still share a request with other calls.
const maxSharedNames = 16

// Shared returns a client that merges concurrent reads into one request. That helps a command that handles many groups, and so
// makes thousands of reads. A call never joins a request that is already in flight, so its answer is as fresh as with a separate
// request. Callers must not change a response.
func (c *Client) Shared() *Client { return c.shared }

// sharingSender merges the requests that go to the same broker and differ only in the groups, ids or topics that they ask for.
// Each caller gets only its own part of the response.
type sharingSender struct {
	Sender
	batchers sync.Map // *readBatcher by readKey
}

type readBatcher = wait.Batcher[[]string, sharedResponse]

type readKey struct {
	node int32
	readForm
}

type sharedResponse struct {
	version int16
	pick    picker // nil if each caller must ask alone
	err     error  // set only if the request had a single caller
}

// Send merges req with concurrent requests if it can. If the merged request fails, Send repeats req as a separate request,
// because another caller's group or topic may have caused the failure. It does the same if the broker is too old to answer for
// several groups or ids at once.
func (s *sharingSender) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	form, names, isRead := readFormOf(req)
	if !isRead || len(names) > maxSharedNames || !reflect.DeepEqual(form.request(names), req) {
		return s.Sender.Send(ctx, node, req)
	}
	key := readKey{node, form}
	batcher, exists := s.batchers.Load(key)
	if !exists {
		batcher, _ = s.batchers.LoadOrStore(key, &readBatcher{Gather: wait.Gather})
	}
	shared, err := batcher.(*readBatcher).Await(ctx, names, func(ctx context.Context, all [][]string) sharedResponse { return s.sendAll(ctx, key, all) })
	if err != nil {
		return nil, fmt.Errorf("%s request: %w", kmsg.NameForKey(req.Key()), err)
	}
	if shared.pick != nil {
		if resp, isComplete := shared.pick(names); isComplete {
			req.SetVersion(shared.version)
			return resp, shared.err
		}
	}
	return s.Sender.Send(ctx, node, req)
}

func (s *sharingSender) sendAll(ctx context.Context, key readKey, all [][]string) sharedResponse {
	if ctx.Err() != nil { // all callers have left; sending with a canceled ctx would close a healthy connection
		return sharedResponse{}
	}
	names := all[0]
	if len(all) > 1 {
		names = slices.Compact(slices.Sorted(slices.Values(slices.Concat(all...))))
	}
	req := key.request(names)
	var resp kmsg.Response
	err := panics.Try(func() (err error) {
		resp, err = s.Sender.Send(ctx, key.node, req)
		return err
	})
	switch {
	case len(all) == 1:
		return sharedResponse{req.GetVersion(), func([]string) (kmsg.Response, bool) { return resp, true }, err}
	case err != nil:
		return sharedResponse{}
	}
	return sharedResponse{version: req.GetVersion(), pick: pickerOf(resp, req.GetVersion())}
}

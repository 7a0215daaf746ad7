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

// FewCallers is the number of callers whose reads need not queue for a connection. For them, Shared would only add a delay.
const FewCallers = 8

// maxSharedNames limits the groups or topics of one call that shares a request.
const maxSharedNames = 16

// Shared returns a client whose concurrent reads share their requests. A command for many groups makes thousands of them. A
// call never joins a request in flight, so its answer is as fresh as that of its own request. Callers must not change a response.
func (c *Client) Shared() *Client { return c.shared }

// sharingSender joins the requests that go to the same broker and differ only in their names. Each caller gets a response
// with only its own names.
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
	err     error  // of a lone caller
}

// Send repeats a failed request alone, because the failure may concern another caller's name. It does the same for a broker
// that is too old to answer for several names.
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
	if ctx.Err() != nil { // all callers have left, and the attempt would close a healthy connection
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

package shards

import (
	"context"
	"slices"
	"sync"

	"github.com/kcoord/kcoord/internal/wait"
)

// Ask sends a request to a shard, and waits for the response. It waits even while the shard closes, because each request
// gets a reply.
func Ask[T, Req, Rec, Resp, Eff any](s Shard[Req, Rec, Resp, Eff], req Req) (T, error) {
	resp, err := wait.Reply(context.Background(), func(reply func(Resp, error)) { s.Do(req, reply) })
	if err != nil {
		var none T
		return none, err
	}
	return any(resp).(T), nil
}

// InFlight is how many requests AskEach sends to a shard before it waits for their responses. These requests can share one sync
// of the log.
const InFlight = 128

// AskEach sends a shard one request for each item, and returns the responses in order. If a request fails, it returns the error
// together with some of the earlier responses.
func AskEach[Item, Req, Rec, Resp, Eff any](s Shard[Req, Rec, Resp, Eff], items []Item, request func(Item) Req) (all []Resp, _ error) {
	for some := range slices.Chunk(items, InFlight) {
		responses, err := wait.Reply(context.Background(), func(reply func([]Resp, error)) {
			gather(len(some), reply, func(i int, reply func(Resp, error)) { s.Do(request(some[i]), reply) })
		})
		if err != nil {
			return all, err
		}
		all = append(all, responses...)
	}
	return all, nil
}

// gather sends count requests without waiting in between. The function reply gets their responses in order, or the first
// error.
func gather[Resp any](count int, reply func([]Resp, error), send func(i int, reply func(Resp, error))) {
	var (
		mu      sync.Mutex
		all     = make([]Resp, count)
		pending = count
		failure error
	)
	for i := range count {
		send(i, func(resp Resp, err error) {
			mu.Lock()
			all[i] = resp
			if failure == nil {
				failure = err
			}
			pending--
			last := pending == 0
			mu.Unlock()
			switch {
			case !last:
			case failure != nil:
				reply(nil, failure)
			default:
				reply(all, nil)
			}
		})
	}
}

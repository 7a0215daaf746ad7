package coordinator

import (
	"context"
	"sync"

	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/internal/wait"
)

// await waits for a reply even while the node closes, because each request gets one.
func await[T any](call func(reply func(T, error))) (T, error) {
	return wait.Reply(context.Background(), call)
}

// ask sends a request to a shard and waits for the response.
func ask[T, Req, Rec, Resp, Eff any](s *shard.Shard[Req, Rec, Resp, Eff], req Req) (T, error) {
	resp, err := await(func(reply func(Resp, error)) { s.Do(req, reply) })
	if err != nil {
		var none T
		return none, err
	}
	return any(resp).(T), nil
}

// askAll sends a request to all shards. The function reply gets the responses in the order of the shards, or the first
// error.
func askAll[Req, Rec, Resp, Eff any](shards []*shard.Shard[Req, Rec, Resp, Eff], req Req, reply func([]Resp, error)) {
	gather(len(shards), reply, func(i int, reply func(Resp, error)) { shards[i].Do(req, reply) })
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

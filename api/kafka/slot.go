package kafka

import (
	"fmt"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

// slot holds a call and its place in the order of responses. After the response is written, another request reuses the slot and
// its memory.
type slot struct {
	call.Call
	c *conn

	// Guarded by c.mu.
	ready         bool            // the response can be written
	abandoned     bool            // the call got an error instead of the coordinator's reply; see conn.drain
	forwarded     bool            // the broker answers the request
	answered      bool            // the broker has begun to answer
	weight        int             // how many bytes of the window the request takes; see windowBytes
	writeEnded    func(lost bool) // reports the end of a Produce to the transaction's shard or to the port's reroute.Gate; nil if neither waits for the Produce
	alteredGroups []string        // the groups whose settings the request changes at the broker

	// The coordinator's reply.
	resp group.Response
	err  error

	// The broker's response.
	size    int32          // size of the response's frame without the first four bytes
	produce *proxy.Produce // the forwarded request; set only if its method NeedsResponse returns true
}

// slots is a pool of unused slot values.
var slots sync.Pool

// newSlot returns a slot for a new request.
func newSlot() *slot {
	if k, used := slots.Get().(*slot); used {
		return k
	}
	k := &slot{}
	k.Complete = func(resp group.Response, err error) { k.c.guard(func() { k.setReply(resp, err) }) }
	return k
}

// setReply sets the coordinator's reply. It must not block, because a shard calls it.
func (k *slot) setReply(resp group.Response, err error) {
	c := k.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.abandoned {
		return
	}
	if k.ready {
		panic(fmt.Sprintf("kafka: %s of %s was completed twice", apiName(k.API.Key), c.remote))
	}
	k.resp, k.err = resp, err
	c.markReady(k)
}

// abandon completes a call with an error. The coordinator's reply may still arrive, and is then ignored. Because of that late
// reply, the slot is never reused for another request. REQUIRES c.mu.
func (k *slot) abandon() {
	k.abandoned = true
	k.err = coordinator.ErrNotCoordinator
	k.c.markReady(k)
}

// isLarge reports whether the response may be large. A request with such a response takes up all of windowBytes, the connection's
// limit for requests in flight.
func (k *slot) isLarge() bool { return k.weight >= windowBytes }

// response builds the response of a completed call.
func (k *slot) response() kmsg.Response {
	if k.Respond != nil {
		return k.Respond(&k.Call, k.resp, k.err)
	}
	return k.resp.(kmsg.Response)
}

// appendResponse appends the frame of a response that kcoord has built.
func (k *slot) appendResponse(out *[]byte) {
	resp := k.response()
	resp.SetVersion(k.Version)
	if k.ThrottleMillis > 0 {
		if r, ok := resp.(kmsg.SetThrottleResponse); ok {
			r.SetThrottle(k.ThrottleMillis)
		}
	}
	start := len(*out)
	*out = wire.AppendResponse(*out, k.Correlation, resp)
	k.c.srv.m.response(k.API.Key, len(*out)-start)
}

// reset prepares a slot for another request.
func (k *slot) reset() {
	k.c, k.ready, k.forwarded, k.answered, k.resp, k.err = nil, false, false, false, nil, nil
	k.produce, k.writeEnded, k.alteredGroups = nil, nil, nil
	k.Call.Reset()
}

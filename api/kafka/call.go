package kafka

import (
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/proxy"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
)

// call is one request and the place of its response in the order of responses. After the response was written, another
// request uses the call and its memory.
type call struct {
	c           *conn
	api         *api
	version     int16
	correlation int32
	began       time.Time

	// Guarded by c.mu.
	ready      bool            // the response can be written
	abandoned  bool            // the call got an error instead of the coordinator's reply; see conn.drain
	forwarded  bool            // the broker answers the request
	answered   bool            // the broker has begun to answer
	missing    int             // number of parts of the response that the coordinator has not sent
	weight     int             // how many bytes of the window the request takes; see windowBytes
	writeEnded func(lost bool) // reports the end of a Produce to its transaction's shard; nil: the shard does not wait for it

	// The coordinator's reply.
	resp    group.Response
	err     error
	parts   []part
	respond responseFunc                // builds the response; nil: resp is the response
	reply   func(group.Response, error) // the method value k.complete, which is allocated only once

	// The broker's response.
	size    int32          // size of the response's frame without the first four bytes
	produce *proxy.Produce // the Produce, if kcoord has changed it for the broker; otherwise nil

	heartbeatRequest kmsg.HeartbeatRequest
	commit           commitMemory
	fetch            fetchMemory
}

// calls contains unused calls.
var calls sync.Pool

// newCall returns a call for a new request.
func newCall() *call {
	if k, used := calls.Get().(*call); used {
		return k
	}
	k := &call{}
	k.reply = k.complete
	return k
}

// completeWith completes a call with a response for which the coordinator is not needed.
func (k *call) completeWith(resp kmsg.Response) { k.complete(resp, nil) }

// complete sets the coordinator's reply. It must not block, because a shard calls it.
func (k *call) complete(resp group.Response, err error) {
	c := k.c
	c.mu.Lock()
	defer c.mu.Unlock()
	if k.abandoned {
		return
	}
	if k.ready {
		panic(fmt.Sprintf("kafka: %s of %s was completed twice", apiName(k.api.key), c.remote))
	}
	k.resp, k.err = resp, err
	c.markReady(k)
}

// abandon completes a call with an error. The coordinator's reply may still arrive and is ignored, so no other request
// can use the call. REQUIRES c.mu.
func (k *call) abandon() {
	k.abandoned = true
	k.err = coordinator.ErrNotCoordinator
	k.c.markReady(k)
}

// isLarge reports whether the response may be large. In that case, the call takes the whole window (windowBytes).
func (k *call) isLarge() bool { return k.weight >= windowBytes }

// response builds the response of a completed call.
func (k *call) response() kmsg.Response {
	if k.respond != nil {
		return k.respond(k, k.resp, k.err)
	}
	return k.resp.(kmsg.Response)
}

// appendResponse appends the frame of the response.
func (k *call) appendResponse(out []byte) []byte {
	resp := k.response()
	resp.SetVersion(k.version)
	return wire.AppendResponse(out, k.correlation, resp)
}

// reset prepares a call for another request.
func (k *call) reset() {
	k.c, k.ready, k.forwarded, k.answered, k.resp, k.err, k.respond, k.parts = nil, false, false, false, nil, nil, nil, nil
	k.produce, k.writeEnded = nil, nil
	k.commit.reset()
	k.fetch.reset()
}

// countError counts an error code of the response.
func (k *call) countError(code int16) {
	if code != 0 {
		k.c.srv.m.failed(k.api.key, code)
	}
}

package kafka

import (
	"cmp"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// window is how many requests of a connection may be in flight. If a client sends more, or does not read its responses,
// kcoord stops reading its requests.
const window = 128

// windowBytes limits the total size of a connection's requests in flight. Their responses may take twenty times as much
// memory. A single request may be larger than this limit. If the response to a request can have any size, the request
// counts as windowBytes.
const windowBytes = 64 << 10

// begin gives a request its place in the order of responses. It waits while the connection has too many requests in flight.
//
// If kcoord handles the request itself, begin also waits until the broker has answered all earlier requests. In that case, only
// the goroutine that reads the requests may use the returned call, until conn.handled is called.
func (c *conn) begin(a *call.API, h *wire.Header, weight int, forwarded bool) (*slot, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	mustWait := func() bool {
		return len(c.calls) >= window || c.forwarded > 0 && !forwarded || c.weight > 0 && c.weight+weight > windowBytes
	}
	for c.closeErr == nil && c.brokerErr == nil && !c.draining && mustWait() {
		c.changed.Wait()
	}
	if err := cmp.Or(c.closeErr, c.brokerErr); err != nil {
		return nil, err
	}
	if c.draining && (a.Parks || mustWait()) {
		return nil, errDrained
	}
	k := newSlot()
	k.Conn, k.Server, k.API, k.Version, k.Correlation, k.Began = c.kind, &c.srv.shared, a, h.Version, h.CorrelationID, time.Now()
	k.c, k.forwarded, k.weight = c, forwarded, weight
	c.weight += weight
	if forwarded {
		c.forwarded++
	} else {
		c.handling = k
	}
	c.calls = append(c.calls, k)
	return k, nil
}

// withdraw removes the latest call from the calls in flight, because its request is malformed or incomplete. But if the broker
// has already answered that request, the client still gets the response.
func (c *conn) withdraw(k *slot) {
	if writeEnded := c.removeLatest(k); writeEnded != nil {
		writeEnded(false) // the broker ignores an incomplete request
	}
}

func (c *conn) removeLatest(k *slot) (writeEnded func(bool)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handling = nil
	if c.isLatest(k) && !k.ready && !k.answered {
		c.calls = c.calls[:len(c.calls)-1]
		c.weight -= k.weight
		if k.forwarded {
			c.forwarded--
		}
		writeEnded, k.writeEnded = k.writeEnded, nil
	}
	return writeEnded
}

// isLatest reports whether k is still the call of the connection's latest request. If it is not, its request was answered, and
// another connection may be reusing k. REQUIRES mu.
func (c *conn) isLatest(k *slot) bool {
	return len(c.calls) > 0 && c.calls[len(c.calls)-1] == k
}

// await waits until the response to a call is ready, or until it is clear that there will be none.
func (c *conn) await(k *slot) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.closeErr == nil && c.isLatest(k) && !k.ready && !(c.brokerErr != nil && k.API.Parks) {
		c.changed.Wait()
	}
	return c.closeErr
}

// markReady lets the writer send the response to a call. REQUIRES mu.
func (c *conn) markReady(k *slot) {
	k.ready = true
	c.startWriter()
	c.changed.Signal()
}

// remove removes the first call after its response was written.
func (c *conn) remove(k *slot) {
	c.srv.m.answered(k.API.Key, time.Since(k.Began))
	c.mu.Lock()
	defer c.mu.Unlock()
	n := copy(c.calls, c.calls[1:])
	c.calls[n] = nil
	c.calls = c.calls[:n]
	c.weight -= k.weight
	c.changed.Signal()
	if !k.abandoned {
		k.reset()
		slots.Put(k)
	}
}

// FillWindow implements call.Conn.
func (c *conn) FillWindow() {
	c.mu.Lock()
	defer c.mu.Unlock()
	k := c.handling
	c.weight += max(windowBytes-k.weight, 0)
	k.weight = max(windowBytes, k.weight)
}

// AwaitResponse implements call.Conn.
func (c *conn) AwaitResponse() kmsg.Response {
	k := c.handling
	if c.await(k) != nil {
		return nil
	}
	resp := k.response()
	k.resp, k.Respond = resp, nil
	return resp
}

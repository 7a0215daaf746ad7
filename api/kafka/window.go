package kafka

import (
	"cmp"
	"time"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

// window is how many requests of a connection may be in flight. If a client sends more, or does not read its responses,
// kcoord stops reading its requests.
const window = 128

// windowBytes limits the total size of a connection's requests in flight. Their responses may take twenty times as much
// memory. A single request may be larger than this limit. If the response to a request can have any size, the request
// counts as windowBytes.
const windowBytes = 64 << 10

// begin gives a request its place in the order of responses. It waits while the window is full. A request for kcoord
// also waits until the broker has answered earlier requests. Only the reader may use the call of such a request until
// conn.handled is called.
func (c *conn) begin(a *api, h *wire.Header, weight int, forwarded bool) (*call, error) {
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
	if c.draining && (a.parks || mustWait()) {
		return nil, errDrained
	}
	k := newCall()
	k.c, k.api, k.version, k.correlation, k.began, k.forwarded, k.weight = c, a, h.Version, h.CorrelationID, time.Now(), forwarded, weight
	c.weight += weight
	if forwarded {
		c.forwarded++
	} else {
		c.handling = k
	}
	c.calls = append(c.calls, k)
	return k, nil
}

// withdraw removes the latest call, because its request does not parse or is incomplete. If the broker has answered it
// nevertheless, the writer sends the response.
func (c *conn) withdraw(k *call) {
	c.mu.Lock()
	c.handling = nil
	var writeEnded func(bool)
	if c.isLatest(k) && !k.ready && !k.answered {
		c.calls = c.calls[:len(c.calls)-1]
		c.weight -= k.weight
		if k.forwarded {
			c.forwarded--
		}
		writeEnded, k.writeEnded = k.writeEnded, nil
	}
	c.mu.Unlock()
	if writeEnded != nil {
		writeEnded(false) // the broker ignores an incomplete request
	}
}

// fillWindow makes a call count as the whole window, because its response can have any size. Only the handler of the
// call may use fillWindow.
func (c *conn) fillWindow(k *call) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.weight += max(windowBytes-k.weight, 0)
	k.weight = max(windowBytes, k.weight)
}

// isLatest reports whether k is still the call of the latest request. If not, the request was answered, and another
// connection may use k now. REQUIRES mu.
func (c *conn) isLatest(k *call) bool {
	return len(c.calls) > 0 && c.calls[len(c.calls)-1] == k
}

// await waits until the response to a call is ready, or until it is clear that there will be none.
func (c *conn) await(k *call) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.closeErr == nil && c.isLatest(k) && !k.ready && !(c.brokerErr != nil && k.api.parks) {
		c.changed.Wait()
	}
	return c.closeErr
}

// markReady lets the writer send the response to a call. REQUIRES mu.
func (c *conn) markReady(k *call) {
	k.ready = true
	c.startWriter()
	c.changed.Signal()
}

// remove removes the first call after its response was written.
func (c *conn) remove(k *call) {
	c.srv.m.answered(k.api.key, time.Since(k.began))
	c.mu.Lock()
	defer c.mu.Unlock()
	n := copy(c.calls, c.calls[1:])
	c.calls[n] = nil
	c.calls = c.calls[:n]
	c.weight -= k.weight
	c.changed.Signal()
	if !k.abandoned {
		k.reset()
		calls.Put(k)
	}
}

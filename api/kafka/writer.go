package kafka

import (
	"slices"

	"github.com/kcoord/kcoord/internal/panics"
)

// startWriter starts the writer if a response is ready and the writer is not running. The writer ends when no more
// responses are ready, so an idle connection needs only one goroutine. REQUIRES mu.
func (c *conn) startWriter() {
	if c.closeErr == nil && !c.writing && len(c.calls) > 0 && c.calls[0].ready && c.calls[0] != c.handling {
		c.writing = true
		go c.writer()
	}
}

// handled runs on the reader goroutine after the handler of a call has returned. If the response is ready, the reader writes it.
// Starting the writer goroutine for it would cost as much as the whole request. But if more requests have arrived, the reader
// leaves the response to the writer, which can send several responses together.
func (c *conn) handled(k *slot) {
	if !c.endHandling(k) {
		return
	}
	defer panics.Exit() // if stopWriting panics, exit the process; otherwise the connection would stay open forever
	c.guard(func() {
		buf := outBuffer(k.isLarge())
		c.writeTo(buf, k)
		c.flush(buf)
	})
	c.stopWriting()
}

// endHandling notes that the handler of the call k has returned. It reports whether the connection's reader goroutine must write
// the response itself.
func (c *conn) endHandling(k *slot) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.handling = nil
	if c.draining && c.isLatest(k) && k.API.Parks && !k.ready {
		k.abandon()
	}
	writeNow := c.closeErr == nil && !c.writing && len(c.calls) > 0 && c.calls[0] == k && k.ready && !c.in.HasBuffered()
	if writeNow {
		c.limitWriteTime()
		c.writing = true
	} else {
		c.startWriter()
	}
	return writeNow
}

// stopWriting lets the next goroutine write.
func (c *conn) stopWriting() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing = false
	c.startWriter()
	c.changed.Signal()
}

// flushed waits until the writer has ended. If the connection is still open, it also waits until all expected responses are
// written.
func (c *conn) flushed() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.writing || c.closeErr == nil && c.expectsResponse() {
		c.changed.Wait()
	}
}

// expectsResponse reports whether the oldest pending call will still get a response. A response that is ready is always expected.
// Otherwise there are two cases without a response. In the first, the connection to the broker is lost, and the call was
// forwarded or may be parked (API.Parks), as JoinGroup and UpdateFeatures may. In the second, the server is shutting down, and
// all pending calls are still waiting for records (API.Polls). REQUIRES mu.
func (c *conn) expectsResponse() bool {
	if len(c.calls) == 0 {
		return false
	}
	if c.draining && !slices.ContainsFunc(c.calls, func(k *slot) bool { return k.ready || !k.API.Polls }) {
		return false
	}
	k := c.calls[0]
	return k.ready || c.brokerErr == nil || !k.forwarded && !k.API.Parks
}

// writeTo appends the response of k to buf, and removes k from the calls in flight. k must be the oldest of them. writeTo returns
// false if the connection is closed.
func (c *conn) writeTo(buf *[]byte, k *slot) bool {
	if !c.kind.appendResponse(k, buf) {
		return false
	}
	c.remove(k)
	return true
}

// runWriter is the goroutine of the writer.
func (c *conn) runWriter() {
	c.guard(c.write)
	c.stopWriting()
}

// write sends responses in the order of the requests while they are ready. It gathers them into one write if possible.
func (c *conn) write() {
	var buf *[]byte
	for {
		k := c.nextReady()
		if buf != nil && (k == nil || len(*buf) > flushAt) {
			c.flush(buf)
			buf = nil
			continue // more responses may be ready now
		}
		if k == nil {
			return
		}
		if buf == nil {
			buf = outBuffer(k.isLarge())
		}
		if !c.writeTo(buf, k) {
			return
		}
	}
}

// nextReady returns the first call if its response is ready and its handler has returned, or nil.
func (c *conn) nextReady() *slot {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closeErr != nil || len(c.calls) == 0 || !c.calls[0].ready || c.calls[0] == c.handling {
		return nil
	}
	c.limitWriteTime()
	return c.calls[0]
}

// flush writes the responses in buf. If the client is gone, flush closes the connections to the client and to the broker. But the
// connection to the broker stays open while a tracked Produce is in flight (see hasWrites), because only the broker's response
// tells whether its records were written.
func (c *conn) flush(buf *[]byte) {
	if len(*buf) > 0 {
		if _, err := c.out.Write(c.nc, *buf); err != nil {
			c.nc.Close() // a client must not get the next response after an incomplete one
			if !c.hasWrites() {
				c.close(errClientGone)
			}
		}
		c.activity.Add(1)
	}
	releaseOutBuffer(buf)
}

package kafka

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/wire"
)

// Small requests are limited only by each connection's window of requests in flight. Large requests also share one limit across
// all connections, because otherwise a few clients could fill the memory.
const (
	// freeElements is how many array elements a request can have before they count against the limits. An element and
	// its part of the response take up to 900 bytes, even if the element has only one byte in the request.
	freeElements = 4 << 10
	// totalElements limits the array elements of all large requests in flight. Kafka allows this number for a single
	// array.
	totalElements = wire.MaxArrayLen
	// maxElements limits the elements of all arrays of one request. Kafka has no such limit.
	maxElements = 2 * wire.MaxArrayLen
	// maxWait limits how long a large request waits for memory that other requests use.
	maxWait = 10 * time.Second
)

// memory limits the memory that the large requests of all connections take together.
type memory struct {
	elements *semaphore.Weighted
	buffers  *semaphore.Weighted
	logins   largeLogins
}

func newMemory() memory {
	return memory{
		elements: semaphore.NewWeighted(totalElements), buffers: semaphore.NewWeighted(wire.MaxBufferMemory),
		logins: largeLogins{sizes: map[*conn]int{}},
	}
}

// reserve waits until there is memory for a request with this number of elements. The caller must call release when the
// memory is free again. For a small request, release is nil.
func (m *memory) reserve(ctx context.Context, elements int) (release func(), err error) {
	switch {
	case elements <= freeElements:
		return nil, nil
	case elements > maxElements:
		return nil, wire.ErrMalformed
	}
	n := min(int64(elements), totalElements)
	ctx, cancel := context.WithTimeout(ctx, maxWait)
	defer cancel()
	if m.elements.Acquire(ctx, n) != nil {
		return nil, wire.ErrMemory
	}
	return func() { m.elements.Release(n) }, nil
}

// largeLogins tracks the unauthenticated clients that have sent a frame of more than smallLoginBytes.
type largeLogins struct {
	mu    sync.Mutex
	sizes map[*conn]int // the size of each connection's largest frame
}

// add reports whether the budget that all unauthenticated clients share has room for c's frame of n bytes. If the budget is
// exceeded, add closes the connection with the largest frame, which may be c. It does not simply refuse the newest frame, because
// a few attackers could then use up the budget and lock out all clients with long SASL tokens.
func (l *largeLogins) add(c *conn, n int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sizes[c] = max(l.sizes[c], min(n, largeLoginBytes))
	total, largest := 0, c
	for o, size := range l.sizes {
		if !o.isStranger() || o.endError() != nil {
			delete(l.sizes, o)
			continue
		}
		total += size
		if size > l.sizes[largest] {
			largest = o
		}
	}
	if total <= largeLoginBytes {
		return true
	}
	largest.close(errLargeLogins)
	return largest != c
}

// gatherValid reads a whole request of n bytes, checks its layout, and reserves memory for its array elements. The caller must
// call release to free that memory, unless release is nil.
func (c *conn) gatherValid(a *call.API, h *wire.Header, n int) (body []byte, release func(), err error) {
	b, err := c.gather(a, h, n)
	if err != nil {
		return nil, nil, err
	}
	c.clientID = wire.Intern(c.clientID, h.ClientID)
	elements, ok := wire.Validate(a.Key.Int16(), h.Version, h.Version >= a.Flexible, b[h.Size:])
	if !ok {
		return nil, nil, wire.ErrMalformed
	}
	release, err = c.reserveMemory(elements)
	return b[h.Size:], release, err
}

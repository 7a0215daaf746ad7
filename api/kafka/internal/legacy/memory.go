package legacy

import (
	"container/list"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/kcoord/kcoord/api/kafka/wire"
)

const (
	// totalBytes limits the records and responses that all fetches hold together. The other translations have a separate
	// limit of the same size, so that slow consumers cannot block producers.
	totalBytes = 256 << 20
	// freeBytes is how much a translation may hold without a reservation.
	freeBytes = 64 << 10
	// maxPlainBytes limits the size of one batch after decompression.
	maxPlainBytes = 64 << 20
	// maxConversions limits how many batches are converted at the same time, because each may need maxPlainBytes.
	maxConversions = 4
	// sharedBytes limits the records in a Fetch response: each response may take sharedBytes divided by the number of
	// reservations. So the limit shrinks as responses pile up, and the responses of all stalled consumers together stay below
	// totalBytes.
	sharedBytes = 16 << 20
	// slowAfter is how long a client may take to read a response while other requests wait for the memory of that response.
	slowAfter = time.Second
)

// MaxWriteTime is how long a client may take to read a translated response.
const MaxWriteTime = time.Minute

// errOutgrown means that converted records need more memory than was reserved, and that no more is available now. Waiting for
// more while holding memory could deadlock, so the translation frees its memory and starts again.
var errOutgrown = errors.New("converted records exceed the reserved memory")

// pool is a memory budget of totalBytes.
type pool struct {
	*semaphore.Weighted
	users atomic.Int64 // reservations that hold memory or wait for it

	mu      sync.Mutex
	writing list.List // of *write, the oldest one first
}

// write is a response with reserved memory that a client has not read yet.
type write struct {
	began time.Time
	bytes int64
	abort func()
}

func newPool() *pool { return &pool{Weighted: semaphore.NewWeighted(totalBytes)} }

// share returns how many bytes of records the next Fetch response may contain.
func (p *pool) share() int {
	return min(max(sharedBytes/int(p.users.Load()+1), freeBytes/2), maxFetchBytes)
}

// acquire waits until n bytes are free. Meanwhile it frees memory by aborting the responses that clients read too slowly.
func (p *pool) acquire(ctx context.Context, n int64) error {
	ctx, cancel := context.WithTimeout(ctx, MaxWriteTime)
	defer cancel()
	go func() {
		for tick := time.Tick(slowAfter / 10); ; {
			select {
			case <-tick:
				p.abortSlow(n)
			case <-ctx.Done():
				return
			}
		}
	}()
	return p.Acquire(ctx, n)
}

// abortSlow aborts the responses that clients read too slowly, oldest first. It stops once the aborted responses add up to n
// bytes.
func (p *pool) abortSlow(n int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for e := p.writing.Front(); n > 0 && e != nil && time.Since(e.Value.(*write).began) >= slowAfter; e = p.writing.Front() {
		w := p.writing.Remove(e).(*write)
		n -= w.bytes
		w.abort()
	}
}

// reservation is the memory that the translation of one request or response holds. It counts against totalBytes.
type reservation struct {
	total  *pool
	bytes  int64
	wanted int // minimum reservation for the retry after errOutgrown
}

// resize changes the reservation to n bytes. If that much memory is not available, resize waits if the reservation is still
// empty, and otherwise fails.
func (r *reservation) resize(ctx context.Context, n int) error {
	if r.tryResize(n) {
		return nil
	}
	if r.bytes > 0 {
		return wire.ErrMemory
	}
	r.total.users.Add(1)
	if r.total.acquire(ctx, counted(n)) != nil {
		r.total.users.Add(-1)
		return wire.ErrMemory
	}
	r.bytes = counted(n)
	return nil
}

// tryResize changes the reservation to n bytes if they are available now. It can always shrink the reservation.
func (r *reservation) tryResize(n int) bool {
	more := counted(n) - r.bytes
	if more > 0 && !r.total.TryAcquire(more) {
		return false
	}
	if more < 0 {
		r.total.Release(-more)
	}
	r.total.users.Add(min(r.bytes+more, 1) - min(r.bytes, 1))
	r.bytes += more
	return true
}

// whileWriting runs send. The pool calls abort if send is slow while other requests wait for the reserved memory.
func (r *reservation) whileWriting(send, abort func()) {
	if p := r.total; r.bytes > 0 && abort != nil {
		p.mu.Lock()
		e := p.writing.PushBack(&write{time.Now(), r.bytes, abort})
		p.mu.Unlock()
		defer func() {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.writing.Remove(e) // does nothing if the write was aborted
		}()
	}
	send()
}

// cover grows the reservation to at least n bytes without waiting, or returns errOutgrown.
func (r *reservation) cover(n int) error {
	if counted(n) <= r.bytes || r.tryResize(n) {
		return nil
	}
	r.wanted = 2 * n // doubling limits the number of attempts
	return errOutgrown
}

// counted returns how many of n bytes count against totalBytes. The result is at most totalBytes, so a larger translation can
// still run when no other one holds memory.
func counted(n int) int64 {
	if n <= freeBytes {
		return 0
	}
	return min(int64(n), totalBytes)
}

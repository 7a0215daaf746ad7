package legacy

import (
	"context"
	"errors"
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
)

// MaxWriteTime is how long a client may take to read a translated response. Other clients may wait for its memory.
const MaxWriteTime = time.Minute

// errOutgrown means that converted records need more memory than was reserved, and that it is not available now.
// Waiting for it while holding memory could deadlock, so the translation frees everything and starts again.
var errOutgrown = errors.New("converted records exceed the reserved memory")

// reservation is the part of totalBytes that one translation holds.
type reservation struct {
	total  *semaphore.Weighted
	bytes  int64
	wanted int // minimum reservation for the retry after errOutgrown
}

// resize changes the reservation to n bytes. It waits for them only if nothing is reserved yet.
func (r *reservation) resize(ctx context.Context, n int) error {
	if r.tryResize(n) {
		return nil
	}
	if r.bytes > 0 {
		return wire.ErrMemory
	}
	ctx, cancel := context.WithTimeout(ctx, MaxWriteTime)
	defer cancel()
	if r.total.Acquire(ctx, counted(n)) != nil {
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
	r.bytes += more
	return true
}

// cover grows the reservation to at least n bytes without waiting, or returns errOutgrown.
func (r *reservation) cover(n int) error {
	if counted(n) <= r.bytes || r.tryResize(n) {
		return nil
	}
	r.wanted = 2 * n // doubling limits the number of attempts
	return errOutgrown
}

// counted returns how many of n bytes count against totalBytes. One translation may exceed the limit if it is alone.
func counted(n int) int64 {
	if n <= freeBytes {
		return 0
	}
	return min(int64(n), totalBytes)
}

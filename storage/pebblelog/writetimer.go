package pebblelog

import (
	"slices"
	"sync"
	"time"
)

// WriteTimer times the writes and syncs that are in flight. A hung disk returns no error, so only their age shows it.
// The zero value is ready for use.
type WriteTimer struct {
	mu    sync.Mutex
	began []time.Time // the oldest first
}

// Oldest returns the age of the oldest write or sync in flight, or 0. It never waits for the disk.
func (w *WriteTimer) Oldest() time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.began) == 0 {
		return 0
	}
	return time.Since(w.began[0])
}

func (w *WriteTimer) begin() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	w.began = append(w.began, now)
	return now
}

func (w *WriteTimer) end(began time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	i := slices.IndexFunc(w.began, began.Equal)
	w.began = slices.Delete(w.began, i, i+1)
}

// Writes returns Options.Writes.
func (b *Backend) Writes() *WriteTimer { return b.opts.Writes }

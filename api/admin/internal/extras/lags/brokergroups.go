package lags

import (
	"context"
	"sync"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/panics"
)

const (
	// A list of the broker's groups is reused for reuseFactor times as long as it took to get, but at least for minReuse. Listing
	// can be slow, because the broker also lists the copies of kcoord's groups, which can be many.
	minReuse    = 2 * time.Second
	reuseFactor = 20
	// maxStale is how long an expired list of groups is still used while the next list is not ready.
	maxStale = time.Minute
)

// brokerGroups caches the list of the broker's groups, so that several calls can use it.
type brokerGroups struct {
	mu         sync.Mutex
	latest     *BrokerList   // the list is replaced, but never modified
	took       time.Duration // how long it took to get the latest list; 0 if that list is incomplete
	listedAt   time.Time     // when the latest list was complete
	reuseUntil time.Time
	running    chan struct{} // closed when the next list is ready; nil if none is requested
}

// get returns a recent list. If the next one is not ready in time, it returns a stale one, or nil.
func (b *brokerGroups) get(ctx context.Context, list func() *BrokerList) *BrokerList {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Now().Before(b.reuseUntil) {
		return b.latest
	}
	if time.Since(b.reuseUntil) > maxStale {
		b.latest = nil
	}
	b.start(list)
	if b.latest != nil && b.took > patience { // the last listing took longer than a survey waits, so do not wait for this one
		return b.latest
	}
	return b.await(ctx)
}

// getNew returns the latest list if it is younger than minReuse. Otherwise it waits for a new list, and returns nil if ctx ends
// first.
func (b *brokerGroups) getNew(ctx context.Context, list func() *BrokerList) *BrokerList {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Since(b.listedAt) < minReuse {
		return b.latest
	}
	b.latest = nil
	b.start(list)
	return b.await(ctx)
}

// start sends a request, unless one is running.
//
// REQUIRES: mu held.
func (b *brokerGroups) start(list func() *BrokerList) {
	if b.running == nil {
		b.running = make(chan struct{})
		go b.refresh(list)
	}
}

// await waits for the running request.
//
// REQUIRES: mu held. It releases the lock meanwhile.
func (b *brokerGroups) await(ctx context.Context) *BrokerList {
	done := b.running
	b.mu.Unlock()
	select {
	case <-done:
	case <-ctx.Done():
	}
	b.mu.Lock()
	return b.latest
}

func (b *brokerGroups) refresh(list func() *BrokerList) {
	began := time.Now()
	var resp *BrokerList
	if err := panics.Catch(func() { resp = list() }); err != nil {
		resp = &BrokerList{BrokerGroups: inspect.BrokerGroups{Err: err}}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	close(b.running)
	b.latest, b.running, b.took = resp, nil, time.Since(began)
	if resp.Err != nil || resp.EndsUnknown() != nil { // the time went into waiting for a broker, and the error must not outlast the outage
		b.took = 0
	}
	b.listedAt = time.Now()
	b.reuseUntil = b.listedAt.Add(min(max(minReuse, reuseFactor*b.took), maxStale))
}

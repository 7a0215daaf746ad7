package clients

import (
	"cmp"
	"container/list"
	"slices"
	"sync"
	"time"
)

const (
	// maxUsages limits the number of entries in a Registry. Each takes less than 1 KB.
	maxUsages = 10_000
	// warnInterval is the time between two warnings about the same usage.
	warnInterval = 10 * time.Minute
)

// OldRequest names a client and an old version of an API.
type OldRequest struct {
	Client
	API     string
	Version int16
}

// Usage says when and how often a client has sent an old version of an API.
type Usage struct {
	OldRequest
	FirstSeen, LastSeen time.Time
	Requests            int64 // including the denied ones
	Denied              int64
	Outcome             Outcome // the outcome of the latest request

	warnedAt time.Time
}

// Registry counts the requests that use old API versions, by client, API and version. If it is full, it evicts the entry that has
// been idle for the longest time. The zero Registry is empty, and safe for concurrent use.
type Registry struct {
	mu      sync.Mutex
	usages  map[OldRequest]*list.Element
	recent  list.List // of *Usage, most recently used first
	evicted int64
}

// Record counts a request, and reports whether the caller should log a warning. No warning is due if the outcome is Allowed.
// Otherwise, one is due when a client first sends this version of this API, when the outcome changes, and after each
// warnInterval.
func (r *Registry) Record(req OldRequest, outcome Outcome, now time.Time) (warn bool) {
	req.ID = Shorten(req.ID)
	r.mu.Lock()
	defer r.mu.Unlock()
	u := r.usage(req, now)
	warn = outcome != Allowed && (outcome != u.Outcome || now.Sub(u.warnedAt) >= warnInterval)
	if warn {
		u.warnedAt = now
	}
	u.LastSeen, u.Outcome = now, outcome
	u.Requests++
	if outcome == Denied {
		u.Denied++
	}
	return warn
}

// usage finds or adds the usage of a request, and makes it the most recent one.
//
// REQUIRES: mu held.
func (r *Registry) usage(req OldRequest, now time.Time) *Usage {
	if e, ok := r.usages[req]; ok {
		r.recent.MoveToFront(e)
		return e.Value.(*Usage)
	}
	if r.usages == nil {
		r.usages = map[OldRequest]*list.Element{}
	}
	if len(r.usages) == maxUsages {
		idle := r.recent.Remove(r.recent.Back()).(*Usage)
		delete(r.usages, idle.OldRequest)
		r.evicted++
	}
	u := &Usage{OldRequest: req, FirstSeen: now}
	r.usages[req] = r.recent.PushFront(u)
	return u
}

// List returns the usages, sorted by client, API and version, and the number of usages that were evicted.
func (r *Registry) List() (usages []Usage, evicted int64) {
	r.mu.Lock()
	usages, evicted = make([]Usage, 0, len(r.usages)), r.evicted
	for _, e := range r.usages {
		usages = append(usages, *e.Value.(*Usage))
	}
	r.mu.Unlock()
	slices.SortFunc(usages, func(a, b Usage) int {
		return cmp.Or(a.compare(b.Client), cmp.Compare(a.API, b.API), cmp.Compare(a.Version, b.Version))
	})
	return usages, evicted
}

// Package groupconfig caches per-group settings. The broker stores these settings, and operators change them with kafka-configs.
//
// Heartbeats drive the cache, so idle groups cost the broker nothing. A heartbeat that finds expired settings still uses them,
// and queues its group for a refresh. It waits for the broker only if the member joins, if the settings were never read, or if a
// client has just changed them through kcoord. One goroutine sends all requests, one after the other.
package groupconfig

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// maxAge is how long settings are used without a refresh.
	maxAge = 10 * time.Second
	// deniedAge replaces maxAge if kcoord's account may not read the settings. It is longer, because the broker logs each denied
	// request.
	deniedAge = 5 * time.Minute
	// changeLag is how long a broker may still show the old settings after it has confirmed a change.
	changeLag = time.Second
	// maxWait limits how long a heartbeat waits for the broker.
	maxWait = time.Second

	// maxBytes limits the memory of the cache. It is enough for about 200,000 groups.
	maxBytes = 32 << 20
	// entryBytes estimates the memory of an entry without its name.
	entryBytes = 128
)

// Cache contains the settings of the groups that have sent heartbeats.
type Cache struct {
	broker Broker
	log    zerolog.Logger
	bounds atomic.Pointer[bounds]
	wake   chan struct{}

	mu        sync.RWMutex
	entries   map[string]*entry
	bytes     int
	stale     []*entry            // the queue of refreshes
	awaited   map[*entry]struct{} // the groups that heartbeats wait for; the next request reads their settings
	fetched   chan struct{}       // closed when the request for the groups in awaited has ended
	isFailing bool                // the latest request has failed, so heartbeats do not wait

	hasWarned bool // used only by Run
}

// entry is a group in the cache. Cache.mu guards it.
type entry struct {
	group     string
	own       overrides // nil: the group has no settings of its own
	expires   time.Time // zero until the settings were read, and after a change
	changedAt time.Time // when a client has last changed the settings through kcoord
	isQueued  bool      // in Cache.stale
}

// New returns an empty cache. The caller must call Run.
func New(b Broker, log zerolog.Logger) *Cache {
	return &Cache{
		broker: b, log: log, wake: make(chan struct{}, 1),
		entries: map[string]*entry{}, awaited: map[*entry]struct{}{}, fetched: make(chan struct{}),
	}
}

// Configure sets the default settings of groups, and the limits for per-group overrides. Until it is called, all overrides are
// ignored.
func (c *Cache) Configure(defaults, least, most group.ConsumerSettings) {
	c.bounds.Store(&bounds{defaults, least, most})
}

// Get returns all settings of a group. It returns false if the group has none of its own, or if they are not known.
func (c *Cache) Get(ctx context.Context, id string, now time.Time, isJoining bool) (group.ConsumerSettings, bool) {
	b := c.bounds.Load()
	if b == nil {
		return group.ConsumerSettings{}, false
	}
	c.mu.RLock()
	var own overrides
	e := c.entries[id]
	isFresh := e != nil && now.Before(e.expires)
	if e != nil {
		own = e.own
	}
	c.mu.RUnlock()
	if !isFresh && c.broker.CanDescribe() {
		own = c.refresh(ctx, id, isJoining)
	}
	if own == nil {
		return group.ConsumerSettings{}, false
	}
	return b.apply(own), true
}

// refresh queues a group so that its settings are read again, and returns the latest known settings.
func (c *Cache) refresh(ctx context.Context, id string, isJoining bool) overrides {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.entry(id)
	switch {
	case e == nil:
		return nil
	case c.isFailing || !isJoining && !e.expires.IsZero():
		if !e.isQueued {
			e.isQueued, c.stale = true, append(c.stale, e)
			wait.Signal(c.wake)
		}
		return e.own
	}
	c.awaited[e] = struct{}{}
	wait.Signal(c.wake)
	fetched := c.fetched
	c.mu.Unlock()
	select {
	case <-fetched:
	case <-ctx.Done():
	case <-time.After(maxWait):
	}
	c.mu.Lock()
	return e.own
}

// Changed marks the cached settings of groups as expired. Call it after the broker has answered a client's request to change
// these settings.
func (c *Cache) Changed(groups []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range groups {
		if e := c.entry(id); e != nil {
			e.changedAt, e.expires = time.Now(), time.Time{}
		}
	}
}

// entry returns a group's entry, which may be new. It returns nil if the cache has no room.
//
// REQUIRES: mu held.
func (c *Cache) entry(id string) *entry {
	if e := c.entries[id]; e != nil {
		return e
	}
	if !c.makeRoom(entryBytes + len(id)) {
		return nil
	}
	e := &entry{group: id}
	c.entries[id] = e
	c.bytes += entryBytes + len(id)
	return e
}

// makeRoom evicts random groups, and reports whether the cache now has room for this many bytes. It prefers groups without
// settings of their own, because these use the defaults even after an eviction. It never evicts a group that is queued for a
// refresh, so the cache's size limit also limits the queues.
//
// REQUIRES: mu held.
func (c *Cache) makeRoom(bytes int) bool {
	const preferring, mostTries = 32, 512
	tries := 0
	for id, e := range c.entries {
		if tries++; c.bytes+bytes <= maxBytes || tries > mostTries {
			break
		}
		if _, isAwaited := c.awaited[e]; !isAwaited && !e.isQueued && (e.own == nil || tries > preferring) {
			delete(c.entries, id)
			c.bytes -= entryBytes + len(id)
		}
	}
	return c.bytes+bytes <= maxBytes
}

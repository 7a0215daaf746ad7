package legacy

import (
	"container/list"
	"sync"
	"time"
)

const (
	// cacheBytes limits the total memory of all connections' caches.
	cacheBytes = 128 << 20
	// entryBytes is the memory of a cache entry without its topic name and its batches.
	entryBytes = 256
	// wholeTopic is the partition number of the cache entry that stores only a topic's id.
	wholeTopic = -1
)

// Cache contains the batches that the broker has sent for a connection, and that the client has not read completely. The
// zero value is an empty cache.
type Cache struct {
	all     *caches                          // nil until the first entry is added
	entries map[topicPartition]*list.Element // guarded by all.mu
}

// cacheEntry never changes after it was added to a cache.
type cacheEntry struct {
	topicPartition
	cache   *Cache
	topicID [16]byte // looked up before the batches were fetched; zero if the broker has reported none

	batches     []byte
	from, end   int64 // the batches contain all records with offsets in [from, end)
	leaderEpoch int32 // of the last batch
	fetched     time.Time
}

func (e *cacheEntry) size() int { return entryBytes + len(e.topic) + cap(e.batches) }

// caches tracks the entries of all connections. When they exceed cacheBytes, it evicts the least recently used ones.
type caches struct {
	mu    sync.Mutex
	byUse list.List // of *cacheEntry, the least recently used one first
	bytes int
}

// get returns an entry of a cache, or nil.
func (all *caches) get(c *Cache, tp topicPartition) *cacheEntry {
	all.mu.Lock()
	defer all.mu.Unlock()
	element := c.entries[tp]
	if element == nil {
		return nil
	}
	all.byUse.MoveToBack(element)
	return element.Value.(*cacheEntry)
}

// put adds or replaces an entry.
func (all *caches) put(e *cacheEntry) {
	all.mu.Lock()
	defer all.mu.Unlock()
	c := e.cache
	all.removeLocked(c, e.topicPartition)
	if c.entries == nil {
		c.all, c.entries = all, map[topicPartition]*list.Element{}
	}
	c.entries[e.topicPartition] = all.byUse.PushBack(e)
	for all.bytes += e.size(); all.bytes > cacheBytes; {
		oldest := all.byUse.Front().Value.(*cacheEntry)
		all.removeLocked(oldest.cache, oldest.topicPartition)
	}
}

func (all *caches) remove(c *Cache, tp topicPartition) {
	all.mu.Lock()
	defer all.mu.Unlock()
	all.removeLocked(c, tp)
}

func (all *caches) removeLocked(c *Cache, tp topicPartition) {
	if element := c.entries[tp]; element != nil {
		all.bytes -= all.byUse.Remove(element).(*cacheEntry).size()
		delete(c.entries, tp)
		if len(c.entries) == 0 {
			c.entries = nil // maps do not shrink
		}
	}
}

// Clear frees the memory of the cache. It must not run concurrently with a translation for the same connection.
func (c *Cache) Clear() {
	if c.all == nil {
		return
	}
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	for tp := range c.entries {
		c.all.removeLocked(c, tp)
	}
}

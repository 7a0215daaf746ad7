package shard

import (
	"sync/atomic"
	"time"

	"github.com/kcoord/kcoord/internal/panics"
)

// maxTransient limits the memory of transient entities, in bytes. An idle group or transactional id is transient if it is not
// stored, or if only background work has read it.
const maxTransient = 32 << 20

// When the heap is nearly full, the limit for idle entities shrinks, but never below 1/minShare of its setting.
const minShare = 8

// Memory limits the memory of idle entities for all shards of a node. It lowers this limit while the rest of the heap is so large
// that the process comes too close to Go's memory limit.
type Memory struct {
	highest int64
	limit   atomic.Int64
	full    chan struct{}
	heap    *heapWatch

	unused   atomic.Int64 // bytes of the entities that no request has used since they were loaded
	used     atomic.Int64 // bytes of the idle entities that a request has used
	unstored atomic.Int64 // the part of used that belongs to entities without records

	misses, evictions atomic.Int64
}

// NewMemory returns a Memory with a limit in bytes.
func NewMemory(limit int64) *Memory {
	m := &Memory{highest: limit, full: make(chan struct{}, 1), heap: &heapWatch{read: readHeap}}
	m.limit.Store(limit)
	return m
}

// Used returns how many bytes the idle entities of all shards take.
func (m *Memory) Used() int64 { return m.unused.Load() + m.used.Load() }

// hasRoom reports whether more entities can be loaded without an eviction.
func (m *Memory) hasRoom() bool { return m.Used() < m.limit.Load()-m.limit.Load()/8 }

func (m *Memory) isExceeded() bool {
	return m.Used() > m.limit.Load() || m.unused.Load()+m.unstored.Load() > maxTransient
}

// Misses returns how often an entity was read from a log, for a request or for background work.
func (m *Memory) Misses() int64 { return m.misses.Load() }

// Evictions returns how many entities were evicted after a request had used them.
func (m *Memory) Evictions() int64 { return m.evictions.Load() }

// Full returns a channel that gets a signal when idle entities take too much memory. The receiver should then call Evict.
func (m *Memory) Full() <-chan struct{} { return m.full }

// footprint contains the numbers that a shard has last reported to its Memory.
type footprint struct {
	idle, unused, unstored int
	evictions              int64
}

// reportIdle reports the memory of idle entities to Memory.
func (s *Shard[Req, Rec, Resp, Eff]) reportIdle() {
	var now footprint
	if s.m != nil {
		now.idle = s.m.IdleSize()
	}
	if s.cache != nil {
		now.unused, now.unstored = s.cache.TransientSizes()
		now.evictions = s.cache.Evictions()
	}
	if now != s.footprint && s.o.Memory != nil {
		s.o.Memory.update(s.footprint, now)
		s.footprint = now
	}
}

func (m *Memory) update(was, now footprint) {
	m.unused.Add(int64(now.unused - was.unused))
	m.used.Add(int64(now.idle - now.unused - (was.idle - was.unused)))
	m.unstored.Add(int64(now.unstored - was.unstored))
	m.evictions.Add(max(now.evictions-was.evictions, 0)) // a new machine counts from 0
	if now.idle <= was.idle {
		return
	}
	if room, isNew := m.heap.room(int64(now.idle-was.idle), m.Used()); isNew {
		m.limit.Store(min(max(room, m.highest/minShare), m.highest))
	}
	if m.isExceeded() {
		select {
		case m.full <- struct{}{}:
		default:
		}
	}
}

// Evicter is a shard of groups or of transactional ids, from which Memory can evict idle entities.
type Evicter interface {
	// Evict evicts idle entities that were last used before a time. For the remaining ones it returns the earliest and
	// the latest time of use. The last result is false if no idle entity remains.
	Evict(before time.Time) (oldest, latest time.Time, some bool)
}

// transients is an Evicter that evicts only a shard's transient entities: see maxTransient.
type transients[Req, Rec, Resp, Eff any] struct{ s *Shard[Req, Rec, Resp, Eff] }

func (s *Shard[Req, Rec, Resp, Eff]) transients() Evicter { return transients[Req, Rec, Resp, Eff]{s} }

func (t transients[Req, Rec, Resp, Eff]) Evict(before time.Time) (oldest, latest time.Time, some bool) {
	t.s.mu.Lock()
	defer t.s.unlock()
	defer panics.Exit()
	if t.s.cache == nil {
		return oldest, latest, false
	}
	return t.s.cache.EvictTransient(t.s.durable.offset, before)
}

// NeverUsed is an argument for Evict. It selects entities that no request has used since they were loaded.
var NeverUsed = time.Time{}.Add(1)

// Evict frees memory if a limit is exceeded. It first evicts the entities that only background work has read. If the remaining
// entities still exceed a limit, it evicts the least recently used ones until an eighth of that limit is free. It always keeps
// the entity that was used last, even if it is too large. Otherwise each request would load that entity again.
func (m *Memory) Evict(shards []Evicter) {
	if !m.isExceeded() {
		return
	}
	var transient []Evicter
	for _, s := range shards {
		s.Evict(NeverUsed)
		if s, ok := s.(interface{ transients() Evicter }); ok {
			transient = append(transient, s.transients())
		}
	}
	evictOldest(transient, &m.unstored, maxTransient)
	evictOldest(shards, &m.used, m.limit.Load())
}

// evictOldest evicts the least recently used entities if their memory exceeds limit. The counter used holds that memory, in
// bytes.
func evictOldest(shards []Evicter, used *atomic.Int64, limit int64) {
	if used.Load() <= limit {
		return
	}
	for before := NeverUsed; used.Load() > limit-limit/8; {
		var oldest, latest time.Time
		none := true
		for _, s := range shards {
			o, l, some := s.Evict(before)
			if !some {
				continue
			}
			if none || o.Before(oldest) {
				oldest = o
			}
			if none || l.After(latest) {
				latest = l
			}
			none = false
		}
		if none || !oldest.Before(latest) || !before.Before(latest) {
			return
		}
		// Evict the next batch: move the cutoff to an eighth of the way from the oldest use to the latest use.
		if next := oldest.Add(latest.Sub(oldest)/8 + 1); next.After(before) {
			before = next
		} else {
			before = latest // the oldest entities are not durable yet and cannot be evicted
		}
	}
}

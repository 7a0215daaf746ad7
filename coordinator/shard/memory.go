package shard

import (
	"sync/atomic"
	"time"
)

// maxTransient limits the memory of transient entities, in bytes. Package directory defines them.
const maxTransient = 32 << 20

// Memory limits the memory of idle entities for all shards of a node.
type Memory struct {
	idle, transient budget
	full            chan struct{}

	misses, evictions atomic.Int64
}

// budget is the memory of some entities, in bytes.
type budget struct {
	limit int64
	used  atomic.Int64
}

func (b *budget) isExceeded() bool { return b.used.Load() > b.limit }

// NewMemory returns a Memory with a limit in bytes.
func NewMemory(limit int64) *Memory {
	return &Memory{idle: budget{limit: limit}, transient: budget{limit: maxTransient}, full: make(chan struct{}, 1)}
}

// Used returns how many bytes the idle entities of all shards take.
func (m *Memory) Used() int64 { return m.idle.used.Load() }

// Misses returns how often an entity was read from a log, for a request or for background work.
func (m *Memory) Misses() int64 { return m.misses.Load() }

// Evictions returns how many entities were evicted after a request had used them.
func (m *Memory) Evictions() int64 { return m.evictions.Load() }

// Full returns a channel that gets a signal when the limit is exceeded. The receiver should then call Evict.
func (m *Memory) Full() <-chan struct{} { return m.full }

// footprint is what a shard has reported to its Memory.
type footprint struct {
	idle, transient int
	evictions       int64
}

// reportIdle reports the memory of idle entities to Memory.
func (s *Shard[Req, Rec, Resp, Eff]) reportIdle() {
	var now footprint
	if s.m != nil {
		now.idle = s.m.IdleSize()
	}
	if s.cache != nil {
		now.transient, now.evictions = s.cache.TransientSize(), s.cache.Evictions()
	}
	if now != s.footprint && s.o.Memory != nil {
		s.o.Memory.update(s.footprint, now)
		s.footprint = now
	}
}

func (m *Memory) update(was, now footprint) {
	m.idle.used.Add(int64(now.idle - was.idle))
	m.transient.used.Add(int64(now.transient - was.transient))
	m.evictions.Add(max(now.evictions-was.evictions, 0)) // a new machine counts from 0
	if now.idle > was.idle && m.idle.isExceeded() || now.transient > was.transient && m.transient.isExceeded() {
		select {
		case m.full <- struct{}{}:
		default:
		}
	}
}

// Evicter is a shard of any kind.
type Evicter interface {
	// Evict evicts idle entities that were last used before a time. For the remaining ones it returns the earliest and
	// the latest time of use. The last result is false if no idle entity remains.
	Evict(before time.Time) (oldest, latest time.Time, some bool)
}

// transients is the Evicter of a shard's transient entities.
type transients[Req, Rec, Resp, Eff any] struct{ s *Shard[Req, Rec, Resp, Eff] }

func (s *Shard[Req, Rec, Resp, Eff]) transients() Evicter { return transients[Req, Rec, Resp, Eff]{s} }

func (t transients[Req, Rec, Resp, Eff]) Evict(before time.Time) (oldest, latest time.Time, some bool) {
	t.s.mu.Lock()
	defer t.s.unlock()
	if t.s.cache == nil {
		return oldest, latest, false
	}
	return t.s.cache.EvictTransient(t.s.durable.offset, before)
}

// NeverUsed is an argument for Evict. It selects entities that no request has used since they were loaded.
var NeverUsed = time.Time{}.Add(1)

// Evict evicts the least recently used entities of all shards, until an eighth of the limit is free. It keeps the
// entity that was used last, even if it is too large. Otherwise each request would load it again. If it is enough to
// evict the entities that only background work has read, Evict keeps all others.
func (m *Memory) Evict(shards []Evicter) {
	var transient []Evicter
	for _, s := range shards {
		if s, ok := s.(interface{ transients() Evicter }); ok {
			transient = append(transient, s.transients())
		}
	}
	m.transient.evict(transient)
	m.idle.evict(shards)
}

func (b *budget) evict(shards []Evicter) {
	for before, goal := NeverUsed, b.limit; b.used.Load() > goal; {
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
		if before.After(NeverUsed) {
			goal = b.limit - b.limit/8
		}
		// Continue with the next eighth of the time between the oldest and the latest use.
		if next := oldest.Add(latest.Sub(oldest)/8 + 1); next.After(before) {
			before = next
		} else {
			before = latest // the oldest entities are not durable yet and cannot be evicted
		}
	}
}

// Package directory lists the entities of a shard, which are groups or transactional ids. It also knows which of them
// are in memory.
//
// There is an entry for every stored entity and for every id in memory. Ids without a stored entity are also kept in
// memory, so that repeated requests for them do not read the disk.
//
// An entity is idle when nothing needs it in memory: it has no parked request, no timer, and no pending records of a
// transaction. Evict removes idle entities, the least recently used first. Their records must be durable, because the
// next use reads them again.
//
// An idle entity is transient if it is not stored, or if only background work has read it. Transient entities have their
// own, small limit. Otherwise scans and requests for arbitrary names would fill all memory that the node may use.
// An entity that its machine reports as Expired leaves memory as soon as its tombstone is durable.
package directory

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/storage"
)

// Entity is a pointer to a struct that embeds an Entry.
type Entity interface {
	comparable
	Base() *Entry
	ID() string
}

// Entry is the directory's part of an entity. Machines may only change Stored.
type Entry struct {
	Stored   bool // true if the entity has records in the log
	InMemory bool

	usage *usage // nil while no part of the entity is in memory
}

// Base is part of Entity.
func (e *Entry) Base() *Entry { return e }

// Directory contains the entities of one shard. Use New to create one.
type Directory[E Entity] struct {
	entries map[string]E
	create  func(id string) E
	unload  func(E)

	recent E // the latest result of Find, because a machine looks up the same entity several times in a row

	// The lists of idle entities. unused holds those that no request has used since they were loaded. The others are in stored or
	// unstored, depending on Entry.Stored.
	unused, unstored, stored lru
	evictions                int64

	expired []E // in the order of their tombstones: see EvictExpired
}

// New returns an empty directory. create returns the entity of a new id. unload removes an entity's state from memory.
func New[E Entity](create func(id string) E, unload func(E)) *Directory[E] {
	return &Directory[E]{entries: map[string]E{}, create: create, unload: unload}
}

// Find returns an id's entity, or the zero E if there is none.
func (d *Directory[E]) Find(id string) E {
	var none E
	if d.recent != none && d.recent.ID() == id {
		return d.recent
	}
	e, known := d.entries[id]
	if known {
		d.recent = e
	}
	return e
}

// Entry returns an id's entity, and creates it if there is none.
func (d *Directory[E]) Entry(id string) E {
	e := d.Find(id)
	if none := *new(E); e == none {
		e = d.create(id)
		d.entries[id], d.recent = e, e
	}
	return e
}

// Has reports whether an entity is in memory. Ids without a stored entity can be in memory, too.
func (d *Directory[E]) Has(id string) bool {
	e := d.Find(id)
	return e != *new(E) && e.Base().InMemory
}

// All returns the entities, sorted by id.
func (d *Directory[E]) All() iter.Seq[E] {
	return func(yield func(E) bool) {
		all := slices.AppendSeq(make([]E, 0, len(d.entries)), maps.Values(d.entries))
		slices.SortFunc(all, func(a, b E) int { return cmp.Compare(a.ID(), b.ID()) })
		for _, e := range all {
			if !yield(e) {
				return
			}
		}
	}
}

// Unsorted returns the entities in any order.
func (d *Directory[E]) Unsorted() iter.Seq[E] { return maps.Values(d.entries) }

func usageOf[E Entity](e E) *usage {
	b := e.Base()
	if b.usage == nil {
		b.usage = &usage{id: e.ID(), last: -1}
	}
	return b.usage
}

// Applied must be called after a record of the entity was applied.
func (d *Directory[E]) Applied(e E, at storage.Offset) {
	u := usageOf(e)
	u.last = max(u.last, at)
}

// Loaded must be called after the entity was loaded into memory. Until the entity is used, it is the first to be
// evicted.
func (d *Directory[E]) Loaded(e E, idle bool) {
	e.Base().InMemory = true
	u := usageOf(e)
	u.used = time.Time{}
	u.unlink()
	if idle {
		d.unused.push(u)
	}
}

// Used must be called after each use of an entity. idle tells whether the entity is idle now.
func (d *Directory[E]) Used(e E, now time.Time, idle bool) {
	u := usageOf(e)
	u.used = now
	u.unlink()
	switch b := e.Base(); {
	case !idle || !b.InMemory:
	case b.Stored:
		d.stored.push(u)
	default:
		d.unstored.push(u)
	}
}

// Expected keeps a newly loaded entity in memory, because a request for it is likely. It marks the entity as the least recently
// used of the stored entities, so that those that a request has really used are evicted later. The time of use that it records is
// earlier than the argument before.
func (d *Directory[E]) Expected(e E, before time.Time) {
	u := usageOf(e)
	if u.list != &d.unused || !e.Base().Stored {
		return
	}
	if first := d.stored.first; first != nil && first.used.Before(before) {
		before = first.used
	}
	u.used = before.Add(-1)
	u.unlink()
	d.stored.pushFront(u)
}

// Changed must be called after a record that may have changed the entity's field Stored, or made the entity idle or busy. If the
// record did either, Changed marks the entity as used. Otherwise it does not, because background work writes records too.
func (d *Directory[E]) Changed(e E, now time.Time, idle bool) {
	u := usageOf(e)
	if idle != (u.list != nil) || !u.used.IsZero() && e.Base().Stored != (u.list == &d.stored) {
		d.Used(e, now, idle)
	}
}

// Keep marks an entity as busy, so that it stays in memory.
func (d *Directory[E]) Keep(e E) { usageOf(e).unlink() }

// Resize sets how much memory an entity takes, in bytes.
func (d *Directory[E]) Resize(e E, size int) {
	u := usageOf(e)
	if u.list != nil {
		u.list.size += size - u.size
	}
	u.size = size
}

// IdleSize returns the memory that the idle entities take, in bytes.
func (d *Directory[E]) IdleSize() int { return d.unused.size + d.unstored.size + d.stored.size }

// TransientSizes returns two parts of IdleSize: the memory of the entities that no request has used since they were loaded, and
// that of the entities that are not stored.
func (d *Directory[E]) TransientSizes() (unused, unstored int) { return d.unused.size, d.unstored.size }

// Evictions returns how many entities were evicted after a request had used them.
func (d *Directory[E]) Evictions() int64 { return d.evictions }

// Evict evicts the idle entities that were last used before the given time, and whose records are all durable (offset < durable).
// oldest and latest are the earliest and the latest time of use among the remaining idle entities. The last result is false if no
// idle entity remains.
func (d *Directory[E]) Evict(durable storage.Offset, before time.Time) (oldest, latest time.Time, some bool) {
	return d.evict(durable, before, &d.unused, &d.unstored, &d.stored)
}

// EvictTransient is like Evict, but evicts only entities that are not stored, or that no request has used since they were loaded.
func (d *Directory[E]) EvictTransient(durable storage.Offset, before time.Time) (oldest, latest time.Time, some bool) {
	return d.evict(durable, before, &d.unused, &d.unstored)
}

// Expired must be called when the machine deletes an entity because it was not used.
func (d *Directory[E]) Expired(e E) { d.expired = append(d.expired, e) }

// EvictExpired evicts the expired entities whose records all have offsets below durable. It skips those that are busy or have
// been stored again, which Evict handles later.
func (d *Directory[E]) EvictExpired(durable storage.Offset) {
	for ; len(d.expired) > 0; d.expired = d.expired[1:] {
		e := d.expired[0]
		if b := e.Base(); !b.Stored && b.usage != nil && b.usage.list != nil {
			if b.usage.last >= durable {
				return
			}
			d.Unload(e)
		}
		d.expired[0] = *new(E)
	}
	d.expired = nil
}

func (d *Directory[E]) evict(durable storage.Offset, before time.Time, lists ...*lru) (oldest, latest time.Time, some bool) {
	for _, l := range lists {
		for u := l.first; u != nil && u.used.Before(before); {
			next := u.next
			if u.last < durable {
				if !u.used.IsZero() {
					d.evictions++
				}
				d.Unload(d.entries[u.id])
			}
			u = next
		}
		if l.first == nil {
			continue
		}
		if !some || l.first.used.Before(oldest) {
			oldest = l.first.used
		}
		if l.last.used.After(latest) {
			latest = l.last.used
		}
		some = true
	}
	return oldest, latest, some
}

// Unload removes an entity from memory, even if it is busy.
func (d *Directory[E]) Unload(e E) {
	d.Keep(e)
	d.unload(e)
	b := e.Base()
	b.InMemory, b.usage = false, nil
	if !b.Stored {
		delete(d.entries, e.ID())
		d.recent = *new(E)
	}
}

package shard

import (
	"bytes"
	"slices"
	"time"

	"github.com/kcoord/kcoord/storage"
)

// After a start, clients need all busy groups at once, and a separate disk seek for each group would take much of the CPU. So
// when the shard loads one group, it also reads a page of neighboring groups in key order, and keeps those that were written
// recently. Each page is read at most once.

const (
	pageSize = 32
	// recentTime is how recently a group must have been written for the shard to load it ahead of its first request.
	recentTime = 10 * time.Minute
	// readAheadAfter is how many entities a shard loads singly before it starts to read their neighbors too. A quiet shard would
	// gain nothing from that.
	readAheadAfter = 16
	// maxPageRecords limits the records of an entity that is loaded as part of a page. A larger entity is loaded by itself,
	// because the load of a single entity pauses regularly to let other requests run.
	maxPageRecords = 128
)

// groupMachine lists the optional methods that only the machine of groups implements. The machine of transactional ids does not
// need them, because such an id has only one record, and no history of offsets.
type groupMachine interface {
	SamplesPrefix(id string) []byte
	KeepLoaded(id string, before time.Time)
}

// pages lists the entities that may be read ahead: those that were stored when the shard opened, and had no records of an open
// transaction. An entity that gets such records later stays in memory, so it is not read again. The zero value has no pages.
type pages struct {
	entities []string // sorted
	isRead   []bool
	loads    int
	until    time.Time // read-ahead ends at this time, which is recentTime after the shard opened
}

func newPages(entities []string, now time.Time) pages {
	slices.Sort(entities)
	return pages{entities: entities, isRead: make([]bool, len(entities)/pageSize+1), until: now.Add(recentTime)}
}

// take returns the ids in the page that contains an entity, or nil if that page was returned before.
func (p *pages) take(entity string, now time.Time) []string {
	if now.After(p.until) {
		*p = pages{}
	}
	i, isStored := slices.BinarySearch(p.entities, entity)
	n := i / pageSize
	if !isStored || p.isRead[n] {
		return nil
	}
	if p.loads++; p.loads <= readAheadAfter {
		return nil
	}
	p.isRead[n] = true
	return slices.Clone(p.entities[n*pageSize : min((n+1)*pageSize, len(p.entities))])
}

// readAhead loads the recently written entities of a page. If the read fails, it loads none of them and reports nothing. A
// request that needs an unreadable entity gets the error later.
//
// REQUIRES: mu held. It is released during the read.
func (s *Shard[Req, Rec, Resp, Eff]) readAhead(page []string) {
	if s.o.Memory == nil || !s.o.Memory.hasRoom() {
		return
	}
	page = slices.DeleteFunc(page, func(entity string) bool { return s.m.Has(entity) || s.loads[entity] != nil })
	epoch, l := s.epoch, &load{done: make(chan struct{})}
	defer close(l.done)
	r := pageReader[Rec]{log: s.log, private: s.private, decode: s.o.Codec.Decode, page: page, since: s.o.Now().Add(-recentTime)}
	for _, entity := range page {
		s.loads[entity] = l
		r.samples = append(r.samples, s.samplesPrefix(entity))
	}
	s.pause()
	found, err := r.read()
	s.mu.Lock()
	for i, entity := range page {
		if s.epoch != epoch {
			return
		}
		delete(s.loads, entity)
		if err != nil || found[i] == nil {
			continue
		}
		s.o.Memory.misses.Add(1)
		s.endLoad(entity, found[i])
		if m, isOpen := s.m.(groupMachine); isOpen {
			m.KeepLoaded(entity, r.since) // r.since is before the shard opened, so entities that requests have used are evicted later
		}
	}
}

// pageReader reads a page without the shard's lock.
type pageReader[Rec any] struct {
	log     storage.Log
	private *privateNames
	decode  func(storage.Record) Rec
	page    []string
	samples [][]byte // for each entity of page, the result of Shard.samplesPrefix
	since   time.Time
}

// read returns the records of each entity of the page. An element is nil if its entity has no recent write or too many records.
// read decodes only the records that it returns.
func (r *pageReader[Rec]) read() ([][]located[Rec], error) {
	stored, isRecent := make([][]storage.Located, len(r.page)), make([]bool, len(r.page))
	var copies []byte // holds all keys and values; after it is reallocated, earlier records still point to the old array
	err := r.log.ScanEntities(r.page, func(i int, at storage.Offset, rec storage.Record) bool {
		key, value := len(copies), len(copies)+len(rec.Key)
		copies = append(append(copies, rec.Key...), rec.Value...)
		rec.Key, rec.Value = copies[key:value:value], slices.Clip(copies[value:])
		stored[i], isRecent[i] = append(stored[i], storage.Located{Offset: at, Record: rec}), isRecent[i] || rec.Time.After(r.since)
		return len(stored[i]) <= maxPageRecords
	})
	if err != nil {
		return nil, err
	}
	found := make([][]located[Rec], len(r.page))
	for i := range r.page {
		if !isRecent[i] || len(stored[i]) > maxPageRecords {
			continue
		}
		found[i] = make([]located[Rec], 0, len(stored[i])+1)
		for _, rec := range stored[i] {
			found[i] = append(found[i], located[Rec]{rec.Offset, r.decode(rec.Record)})
		}
	}
	return found, r.addOrphans(found)
}

// addOrphans reads kcoord's own (private) records about each entity whose element of found is not nil. It appends them to that
// element.
func (r *pageReader[Rec]) addOrphans(found [][]located[Rec]) error {
	var prefixes [][]byte
	owners := map[string]int{} // maps a key prefix to its entity's index in the page
	for i, entity := range r.page {
		if found[i] == nil {
			continue
		}
		for _, prefix := range r.private.prefixes(r.log, entity, r.samples[i]) {
			prefixes, owners[string(prefix)] = append(prefixes, prefix), i
		}
	}
	slices.SortFunc(prefixes, bytes.Compare)
	next := 0
	return r.log.LoadOrphans(prefixes, func(at storage.Offset, rec storage.Record) error {
		for !bytes.HasPrefix(rec.Key, prefixes[next]) { // the log visits the prefixes in their order
			next++
		}
		i := owners[string(prefixes[next])]
		found[i] = append(found[i], located[Rec]{at, r.decode(rec)})
		return nil
	})
}

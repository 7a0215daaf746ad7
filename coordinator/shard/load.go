package shard

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/internal/panics"
	"github.com/kcoord/kcoord/storage"
)

// load is an entity that is being read. Other requests for the entity wait until done is closed.
type load struct {
	done chan struct{}
	err  error // valid when done is closed
}

// prepare opens the shard and loads the entity of a request. If the request is about the whole shard, prepare loads all entities
// that must be in memory.
//
// REQUIRES: mu held. It is released during reads.
func (s *Shard[Req, Rec, Resp, Eff]) prepare(req Req) error {
	if err := s.ensureOpen(); err != nil {
		return err
	}
	if entity, one := s.m.Touches(req); one {
		return s.ensureLoaded(entity)
	}
	return s.loadRequired()
}

// Open opens the shard if it is not open, and loads the entities that must be in memory.
func (s *Shard[Req, Rec, Resp, Eff]) Open() error {
	s.mu.Lock()
	defer s.unlock()
	defer panics.Exit()
	return s.loadRequired()
}

// ensureOpen opens the shard if it is not open. It keeps the lock meanwhile, because no request can be handled before
// the shard is open.
//
// REQUIRES: mu held.
func (s *Shard[Req, Rec, Resp, Eff]) ensureOpen() error {
	if s.closed {
		return ErrFailed
	}
	if s.m != nil {
		return nil
	}
	s.tick() // from now on, jumps of the clock are noticed
	began := s.o.Now()
	s.epoch++
	p := &progress{}
	log, err := s.o.Backend.Open(s.o.ID, func(end storage.Offset, err error) { s.report(p, end, err) })
	if err != nil {
		return s.unreadable(fmt.Errorf("opening: %w", err))
	}
	m := s.o.New()
	var first, settled []string
	_, readsAhead := m.(groupMachine)
	err = log.Entities(func(entity []byte, headers []storage.Located, pending bool) error {
		recs := make([]Rec, len(headers))
		for i, h := range headers {
			recs[i] = s.o.Codec.Decode(h.Record)
		}
		name := string(entity)
		if m.Known(name, recs, pending) {
			first = append(first, name)
		}
		if readsAhead && !pending {
			settled = append(settled, name)
		}
		return nil
	})
	if err != nil {
		return s.unreadable(fmt.Errorf("listing the stored entities: %w", err))
	}
	s.m, s.log, s.progress, s.required, s.loads = m, log, p, first, map[string]*load{}
	s.private, s.pages = new(privateNames), newPages(settled, began)
	s.admitter, _ = m.(machine.Admitter[Req])
	s.cache, _ = m.(machine.Cache)
	s.expirer, _ = m.(machine.Expirer)
	s.replacer, _ = m.(machine.Replacer[Rec])
	s.end = position{offset: log.End()}
	s.durable = s.end
	if h, ok := m.(machine.Historian); ok {
		h.Opened(s.end.offset)
	}
	p.end.Store(int64(s.end.offset))
	s.setTimer(s.m.NextTimer())
	if s.o.Opened != nil {
		s.o.Opened(s.o.Now().Sub(began))
	}
	return nil
}

// loadRequired loads the entities that must be in memory. Requests about the whole shard need all of them. For example, a
// transaction marker applies to every group with pending offsets. loadRequired skips unreadable entities. They are read again
// when they are needed.
//
// REQUIRES: mu held. It is released during reads.
func (s *Shard[Req, Rec, Resp, Eff]) loadRequired() error {
	for {
		if err := s.ensureOpen(); err != nil || len(s.required) == 0 {
			return err
		}
		entity, epoch := s.required[0], s.epoch
		if err := s.ensureLoaded(entity); errors.Is(err, ErrFailed) {
			return err
		}
		// Check s.required again, because it may have changed during the load: another request may have loaded the entity, or the
		// shard may have been opened again.
		if s.epoch == epoch && len(s.required) > 0 && s.required[0] == entity {
			s.required = s.required[1:]
		}
	}
}

// ensureLoaded loads an entity if it is not in memory.
//
// REQUIRES: mu held. It is released during reads.
func (s *Shard[Req, Rec, Resp, Eff]) ensureLoaded(entity string) error {
	for {
		if err := s.ensureOpen(); err != nil {
			return err
		}
		if s.m.Has(entity) {
			return nil
		}
		l := s.loads[entity]
		switch {
		case l != nil:
			s.unlock()
			<-l.done
			s.mu.Lock()
		case len(s.released) > 0: // deliver these replies before the load: see pause
			s.unlock()
			s.mu.Lock()
			continue
		default:
			if page := s.pages.take(entity, s.o.Now()); page != nil {
				s.readAhead(page)
				continue
			}
			l = &load{done: make(chan struct{})}
			s.loads[entity] = l
			l.err = s.load(entity)
			close(l.done)
		}
		if l.err != nil {
			return l.err
		}
	}
}

// load reads an entity into the machine. If the shard fails meanwhile, load returns nil, and ensureLoaded tries again.
func (s *Shard[Req, Rec, Resp, Eff]) load(entity string) error {
	epoch, log, private := s.epoch, s.log, s.private
	isStored := s.admitter == nil || s.admitter.Owns(entity) // the entity is not loaded yet, so Owns tells only whether it has Kafka records
	recs, samples := s.loadBuffer, s.samplesPrefix(entity)
	s.loadBuffer = nil
	s.pause()
	if s.o.Memory != nil {
		s.o.Memory.misses.Add(1)
	}
	prefixes := private.prefixes(log, entity, samples)
	recs, pending, err := s.read(epoch, log, entity, isStored, prefixes, recs)
	s.mu.Lock()
	if s.epoch != epoch {
		return nil
	}
	delete(s.loads, entity)
	if err != nil {
		s.m.Unload(entity)
		return s.unreadable(fmt.Errorf("loading %q: %w", entity, err))
	}
	if pending && !slices.Contains(s.required, entity) {
		// This entity has records of an open transaction. It should have been loaded when the shard opened, but it was unreadable
		// then. The transaction may have ended since, with a marker that is not durable yet. The read above cannot see such a
		// marker. So drop the machine, which makes the shard open again.
		s.drop()
		return nil
	}
	s.endLoad(entity, recs)
	clear(recs[:cap(recs)])
	s.loadBuffer = recs[:0]
	if s.m == nil {
		return ErrFailed
	}
	return nil
}

// endLoad applies the last records of an entity, and lets the machine use it.
func (s *Shard[Req, Rec, Resp, Eff]) endLoad(entity string, recs []located[Rec]) {
	s.applyAll(recs)
	s.tick()
	s.m.Loaded(s.now, entity, &s.out)
	s.finish(nil, nil, plain)
}

// samplesPrefix returns the key prefix of the record with a group's recent offset samples, which are snapshots of its offsets. It
// returns nil if loading the entity need not read that record.
func (s *Shard[Req, Rec, Resp, Eff]) samplesPrefix(entity string) []byte {
	if m, is := s.m.(groupMachine); is {
		return m.SamplesPrefix(entity)
	}
	return nil
}

// located is a record and its offset.
type located[Rec any] struct {
	at  storage.Offset
	rec Rec
}

// read reads an entity's records without the shard's lock, so that the shard can serve other entities meanwhile. It regularly
// takes the lock for a short time to apply the records that it has read. It returns the records that are still to be applied. If
// isStored is false, the entity has no Kafka records, and read looks only for kcoord's own (private) records.
//
// For a large entity, read limits itself to half of a core. Using more would delay the requests of all shards on computers with
// few cores.
func (s *Shard[Req, Rec, Resp, Eff]) read(epoch uint64, log storage.Log, entity string, isStored bool, prefixes [][]byte, buffer []located[Rec]) (recs []located[Rec], pending bool, err error) {
	const batch, pauseAfter = 64, 1024
	recs, read := buffer, 0
	visit := func(at storage.Offset, r storage.Record) error {
		if len(recs) == batch {
			s.mu.Lock()
			dropped := s.epoch != epoch
			if !dropped {
				s.applyAll(recs)
			}
			s.pause()
			if dropped {
				return ErrFailed
			}
			recs = recs[:0]
			if read += batch; read%pauseAfter == 0 {
				time.Sleep(500 * time.Microsecond) // about as long as reading these records took
			} else {
				runtime.Gosched() // let requests run
			}
		}
		if recs == nil {
			recs = make([]located[Rec], 0, batch/4) // enough for most entities
		}
		recs = append(recs, located[Rec]{at, s.o.Codec.Decode(r)})
		pending = pending || r.Txn.Kind == storage.Pending
		return nil
	}
	if isStored {
		err = log.Load([]byte(entity), visit)
	}
	if err == nil && len(prefixes) > 0 {
		err = log.LoadOrphans(prefixes, visit)
	}
	return recs, pending, err
}

func (s *Shard[Req, Rec, Resp, Eff]) applyAll(recs []located[Rec]) {
	for i := range recs {
		s.m.Apply(recs[i].at, &recs[i].rec)
	}
}

// unreadable reports an error to Options.Failed, and returns it as an ErrLoading. If the node no longer leads its quorum, it
// closes the shard instead, so that clients look for the next leader.
func (s *Shard[Req, Rec, Resp, Eff]) unreadable(err error) error {
	if errors.Is(err, storage.ErrDeposed) {
		s.failed(err)
		return ErrFailed
	}
	err = fmt.Errorf("shard %d: %w", s.o.ID, err)
	// Every request tries to read again. Do not report the same error each time.
	if now, text := s.o.Now(), err.Error(); text != s.failure || !now.Before(s.repeatAt) {
		s.o.Failed(err)
		s.failure, s.repeatAt = text, now.Add(repeatAfter)
	}
	if s.m == nil {
		s.setTimer(s.o.Now().Add(reopenAfter), true)
	}
	return fmt.Errorf("%w: %w", ErrLoading, err)
}

// repeatAfter is the time until the same error is reported to Options.Failed again.
const repeatAfter = 10 * time.Second

package historystore

import (
	"context"

	"github.com/kcoord/kcoord/coordinator/internal/namefilter"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
)

// store is the history in one shard.
type store struct {
	send    func(history.Put, func(error))
	orphans func() (storage.OrphanReader, error) // reads the history's records, which are not loaded with any entity
	// lock is held from a read until the writes that depend on it are durable. It is a channel, so that waiting can end
	// with a context.
	lock chan struct{}
	// vanished contains the groups that have disappeared at the broker although the broker's log shows no deletion. Every new
	// event about such a group is written through putAll, and never by a state machine. So putAll can keep this filter complete.
	vanished namefilter.Filter
}

func newStore[Req, Rec, Resp, Eff any](s shards.Shard[Req, Rec, Resp, Eff]) *store {
	return &store{
		send: func(p history.Put, reply func(error)) {
			s.Do(any(p).(Req), func(_ Resp, err error) { reply(err) })
		},
		orphans: s.Orphans,
		lock:    make(chan struct{}, 1),
	}
}

func (s *store) locked(ctx context.Context, f func() error) error {
	select {
	case s.lock <- struct{}{}:
		defer func() { <-s.lock }()
		return f()
	case <-ctx.Done():
		return ctx.Err()
	}
}

// put writes records to the shard together, and waits until they are durable.
func (s *store) put(ctx context.Context, records []history.Record) error {
	return putAll(ctx, []*store{s}, records)
}

// awaitDurable waits until all earlier writes to the shards of the given stores are durable. It fails if this node no longer
// leads.
func awaitDurable(ctx context.Context, stores ...*store) error { return putAll(ctx, stores, nil) }

func putAll(ctx context.Context, stores []*store, records []history.Record) error {
	replies := make(chan error, len(stores))
	for _, s := range stores {
		for _, r := range records {
			s.noteVanished(r.Key, r.Value)
		}
		s.send(history.Put{Records: records}, func(err error) { replies <- err })
	}
	for range stores {
		select {
		case err := <-replies:
			if err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// load visits the durable records that a group or transactional id has in the given streams. A record's value is valid only
// during the call of visit.
func (s *store) load(name entity.Name, streams []history.Stream, visit func(record)) error {
	prefixes := make([][]byte, len(streams))
	for i, stream := range streams {
		prefixes[i] = stream.PrefixOf(name)
	}
	return s.loadPrefixes(prefixes, visit)
}

// loadEvents visits the durable event records of all groups and transactional ids. It does not visit samples of offsets.
func (s *store) loadEvents(visit func(record)) error {
	// Read the stream Events before minorEvents and majorEvents. Background work moves events in that direction, so this order
	// misses none.
	return s.loadPrefixes([][]byte{history.Deletions.Prefix(), history.Events.Prefix(), minorEvents.Prefix(), majorEvents.Prefix()}, visit)
}

func (s *store) loadPrefixes(prefixes [][]byte, visit func(record)) error {
	log, err := s.orphans()
	if err != nil {
		return err
	}
	return log.LoadOrphans(prefixes, func(_ storage.Offset, r storage.Record) error {
		if key, ok := history.ParseKey(r.Key); ok {
			visit(record{key, r.Value})
		}
		return nil
	})
}

// scan visits the durable records with a prefix, from a key on. The bytes are valid only during visit.
func (s *store) scan(prefix, from []byte, visit func(key, value []byte) error) error {
	log, err := s.orphans()
	if err != nil {
		return err
	}
	return log.ScanOrphans(prefix, from, func(_ storage.Offset, r storage.Record) error { return visit(r.Key, r.Value) })
}

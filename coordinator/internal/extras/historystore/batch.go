package historystore

import (
	"bytes"
	"context"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// Batch collects additions to the history of a shard's groups, which are then written atomically. The zero value is empty.
type Batch struct {
	records []history.Record
	written []history.Written        // the events among the records, for Keeper.Written
	samples map[entity.Name][]sample // oldest first
}

// Put adds a record that does not count towards the size of the history.
func (b *Batch) Put(r history.Record) { b.records = append(b.records, r) }

// Bytes returns the size of the records, without samples.
func (b *Batch) Bytes() (n int) {
	for _, r := range b.records {
		n += len(r.Key) + len(r.Value)
	}
	return n
}

// AddEvent adds an event's record, as returned by history.Journal.Add, for example. w describes the event for Keeper.Written.
func (b *Batch) AddEvent(r history.Record, w history.Written) {
	b.written = append(b.written, w)
	if last := len(b.records) - 1; last >= 0 && bytes.Equal(b.records[last].Key, r.Key) { // a repeated event replaces its previous record
		b.records = b.records[:last]
	}
	b.Put(r)
}

// AddSample adds a sample of a group, made of the field After of each change. It keeps no reference to the changes.
func (b *Batch) AddSample(id string, at time.Time, changes []history.Change) {
	b.add(entity.Name{Kind: entity.Group, ID: id}, newSample(at, changes))
}

func (b *Batch) add(name entity.Name, s sample) {
	if b.samples == nil {
		b.samples = map[entity.Name][]sample{}
	}
	b.samples[name] = append(b.samples[name], s)
}

// Write writes a batch to a shard of groups, and waits until it is durable.
func (k *Keeper) Write(ctx context.Context, shard int, b *Batch) error {
	s := k.stores[shard]
	if len(b.samples) == 0 { // a write without samples reads nothing, so it needs no lock
		return k.writeLocked(ctx, s, b)
	}
	return s.locked(ctx, func() error { return k.writeLocked(ctx, s, b) })
}

// writeLocked appends the batch's samples (snapshots of offsets) to the stored recent samples, and writes all records atomically.
// The caller holds the store's lock, unless the batch has no samples.
func (k *Keeper) writeLocked(ctx context.Context, s *store, b *Batch) error {
	prefixes := make([][]byte, 0, len(b.samples))
	for name := range b.samples {
		prefixes = append(prefixes, recentSamples.PrefixOf(name))
	}
	slices.SortFunc(prefixes, bytes.Compare)
	var count, growth int64
	add := func(recent record) {
		var full []record
		before := recent
		for i := range b.samples[recent.Name] {
			if records := extend(recent, &b.samples[recent.Name][i]); len(records) > 0 {
				full, recent = append(full, records[:len(records)-1]...), records[len(records)-1]
				if recent.Kind == entity.Group {
					count++
				}
			}
		}
		delete(b.samples, recent.Name)
		if bytes.Equal(recent.value, before.value) {
			return
		}
		for _, r := range append(full, recent) {
			b.Put(history.Record{Key: r.Bytes(), Value: r.value})
			growth += r.size()
		}
		if before.value != nil {
			growth -= before.size()
		}
	}
	if len(prefixes) > 0 {
		if err := s.loadPrefixes(prefixes, add); err != nil {
			return err
		}
	}
	for name := range b.samples {
		add(record{Key: recentKey(name)})
	}
	if err := s.put(ctx, b.records); err != nil {
		return err
	}
	k.samples.Add(count)
	k.grown.Add(growth)
	for _, w := range b.written {
		k.Written(w)
	}
	return nil
}

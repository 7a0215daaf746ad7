package historystore

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

const (
	// maxChanges limits the number of offset changes in a read, and so its memory. The limit applies separately to the periodic
	// samples and to the other events.
	maxChanges = 200_000
	// A read measures its memory in offset changes. Each event counts as changesPerEvent changes, in addition to the changes that
	// it contains.
	changesPerEvent = 4
)

// Group returns the events of a group in a shard, oldest first. A periodic sample comes before other events with the same time.
// Events of the kind Dismissal are included only if the query names that kind, and they follow the other events.
func (k *Keeper) Group(ctx context.Context, shard int, id string, q history.Query) ([]history.Event, error) {
	var current []history.Event
	if q.WithCurrent { // read the current offsets first, so that the events read afterwards explain all of them
		_, err := k.groups[shard].LookAt(id, func(m shards.GroupMachine) {
			changes, _ := m.(*group.Machine).Sample(id, nil)
			current = []history.Event{{At: time.Now(), Kind: history.Progress, Changes: changes}}
		})
		if err != nil {
			return nil, err
		}
	}
	events, err := k.readAll(ctx, k.stores[shard:shard+1], entity.Name{Kind: entity.Group, ID: id}, q)
	var dismissals []history.Event
	if err == nil && slices.Contains(q.Kinds, history.Dismissal) {
		dismissals, err = k.readAll(ctx, k.stores[shard:shard+1], entity.Name{Kind: dismissalKind, ID: id}, q)
	}
	return append(append(events, dismissals...), current...), err
}

// Txn is like Group, but for a transactional id. It reads the shards whose numbers are in the range [from, to), and applies the
// query to each shard separately.
func (k *Keeper) Txn(ctx context.Context, from, to int, id string, q history.Query) ([]history.Event, error) {
	return k.readAll(ctx, k.stores[len(k.groups):][from:to], entity.Name{Kind: entity.Txn, ID: id}, q)
}

func (k *Keeper) readAll(ctx context.Context, stores []*store, name entity.Name, q history.Query) (all []history.Event, err error) {
	if err := awaitDurable(ctx, stores...); err != nil || len(name.ID) > history.MaxID {
		return nil, err
	}
	if expiry := k.Expiry(); q.Since.Before(expiry) {
		q.Since = expiry
	}
	for _, s := range stores {
		r := reading{Query: q}
		if err := s.locked(ctx, func() error { return s.load(name, r.streams(), r.add) }); err != nil {
			return nil, err
		}
		if events := r.result(); len(all) == 0 && len(events) > 0 {
			all = events
		} else {
			all = append(all, events...)
		}
	}
	return all, nil
}

// reading holds the state of one read of the history of a group or transactional id. If the result would be too large, the read
// raises Query.Since, and so leaves out the oldest entries.
type reading struct {
	history.Query
	samples    []record
	events     []record // chunks of events, and deletions
	single     []record // the records of history.Events, one for each event; there can be many until background work packs them
	singleSize int64    // the size on disk of the records in r.single
}

func (r *reading) streams() []history.Stream {
	var streams []history.Stream
	if len(r.Kinds) == 0 || slices.ContainsFunc(r.Kinds, func(k history.Kind) bool { return k != history.Progress }) {
		streams = append(streams, history.Deletions, history.Events, minorEvents, majorEvents)
	}
	if r.HasKind(history.Progress) {
		streams = append(streams, olderSamples, recentSamples)
	}
	return streams
}

// endOf returns an upper bound for the times of the events or samples in a record.
func endOf(r *record) time.Time {
	c, _ := r.header()
	if hasSamples(r.Stream) || r.Kind == entity.Txn { // only a group's event record can cover repetitions of the event, and so end after the time in its key
		return time.UnixMilli(c.last)
	}
	return time.UnixMilli(c.last).Add(history.RepeatWindow)
}

// add keeps a copy of a record if the query may select one of its entries. Events that are not packed into chunks have a size
// limit. Above that limit, add drops the oldest of these events, and moves the start of the query past them.
func (r *reading) add(rec record) {
	if c, _ := rec.header(); !r.Overlaps(time.UnixMilli(c.first), endOf(&rec)) {
		return
	}
	if !hasChunks(rec.Stream) && !r.HasKind(history.DecodeKind(rec.value)) { // otherwise unwanted events could push the wanted ones out of the size limit
		return
	}
	rec.value = slices.Clone(rec.value)
	switch {
	case hasSamples(rec.Stream):
		r.samples = append(r.samples, rec)
	case rec.Stream != history.Events:
		r.events = append(r.events, rec)
	default:
		r.single, r.singleSize = append(r.single, rec), r.singleSize+rec.size()
		for ; r.singleSize > 2*maxShare && len(r.single) > 1; r.single = r.single[1:] {
			r.singleSize -= r.single[0].size()
			r.skipUntil(r.single[0].At)
			r.single[0] = record{}
		}
	}
}

// skipUntil makes the read leave out all events and samples at or before t. A read calls it when it drops an event, because the
// result must not have samples that are older than a dropped event.
func (r *reading) skipUntil(t time.Time) {
	if !t.Before(r.Since) {
		r.Since = t.Add(time.Millisecond)
	}
}

func (r *reading) result() []history.Event {
	events := r.exactEvents()
	events = slices.Insert(events, 0, r.progress()...)
	slices.SortStableFunc(events, func(a, b history.Event) int { return a.At.Compare(b.At) })
	if r.Last > 0 {
		events = events[max(len(events)-r.Last, 0):]
	}
	return events
}

// exactEvents returns the events other than the periodic samples. It decodes the newest records first, and stops when the older
// ones can no longer be part of the result.
func (r *reading) exactEvents() []history.Event {
	type numbered struct {
		history.Event
		sequence uint64
	}
	found := make([]numbered, 0, min(len(r.events)+len(r.single), 16))
	changes := 0
	// cut sorts the events, newest first, and drops those that exceed a limit.
	cut := func() {
		slices.SortFunc(found, func(a, b numbered) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.sequence, a.sequence)) })
		// Commit events are frequent and less important. So if the result exceeds maxChanges, commit events may take at most half
		// of that limit.
		if room := maxChanges / 2; changes > maxChanges {
			found = slices.DeleteFunc(found, func(e numbered) bool {
				if e.Kind != history.Committed {
					return false
				}
				size := changesPerEvent + len(e.Changes)
				if room -= size; room < 0 {
					changes -= size
				}
				return room < 0
			})
		}
		for last := len(found) - 1; last > 0; last-- {
			isBeyondLast := r.Last > 0 && last >= r.Last
			if changes <= maxChanges && !isBeyondLast {
				break
			}
			changes -= changesPerEvent + len(found[last].Changes)
			r.skipUntil(found[last].At)
			found = found[:last]
		}
	}
	records := append(r.events, r.single...)
	slices.SortFunc(records, func(a, b record) int {
		return cmp.Or(endOf(&b).Compare(endOf(&a)), cmp.Compare(b.Sequence, a.Sequence))
	})
	asked := r.Query
	// When the read drops an event, it moves Since to the next millisecond. Another event may have the same timestamp as the
	// dropped one, but be newer. So also accept the millisecond before Since.
	isWanted := func(at time.Time) bool { return !at.Before(r.Since.Add(-time.Millisecond)) }
	var stored []event
	for i := 0; i < len(records) && isWanted(endOf(&records[i])); i++ {
		stored = records[i].appendEvents(stored[:0])
		for _, s := range stored {
			if e, ok := history.DecodeEvent(s.value); ok && asked.HasKind(e.Kind) && asked.Overlaps(e.At, e.At) && isWanted(e.At) {
				e.SetPlace(time.UnixMilli(s.at), s.sequence)
				found, changes = append(found, numbered{e, s.sequence}), changes+changesPerEvent+len(e.Changes)
			}
		}
		isFarBeyondLast := r.Last > 0 && len(found) > 2*r.Last
		if changes > maxChanges+maxChanges/4 || isFarBeyondLast { // allow some excess, because each call of cut sorts all the events
			cut()
		}
	}
	cut()
	events := make([]history.Event, len(found), len(found)+1) // with room for the current offsets
	for i := range found {
		events[len(found)-1-i] = found[i].Event
	}
	return events
}

// progress returns the samples. If they are too many, it thins them evenly and keeps the latest one.
func (r *reading) progress() (events []history.Event) {
	var samples []sample
	changes := 0
	oldest := int64(math.MaxInt64)
	for _, rec := range slices.Backward(r.samples) {
		c, _ := rec.header()
		if r.Last > 0 && len(samples) >= r.Last && c.last < oldest { // chunks overlap after the clock has gone back
			continue
		}
		oldest = min(oldest, c.first)
		for _, s := range c.appendSamples(nil) {
			if at := time.UnixMilli(s.at); r.Overlaps(at, at) {
				samples, changes = append(samples, s), changes+changesPerEvent+len(s.offsets)
			}
		}
	}
	slices.SortStableFunc(samples, func(a, b sample) int { return cmp.Compare(a.at, b.at) })
	for _, s := range everyNth(samples, 1+changes/maxChanges) {
		if e, ok := s.event(); ok {
			events = append(events, e)
		}
	}
	return events
}

// Deleted visits the groups that no longer exist because they were deleted or have expired. It passes the event of each group's
// latest deletion or expiry.
func (k *Keeper) Deleted(ctx context.Context, visit func(id string, e history.Event)) error {
	if err := awaitDurable(ctx, k.stores[:len(k.groups)]...); err != nil {
		return err
	}
	expiry := k.Expiry()
	for i, s := range k.groups {
		var last record
		finish := func() {
			e, ok := history.DecodeEvent(last.value)
			if !ok || e.Kind == history.GivenBack || e.At.Before(expiry) {
				return
			}
			var exists bool
			err := shards.Look(s, func(m *group.Machine) { exists = m.Exists(last.ID) })
			if err == nil && !exists {
				e.Changes = nil
				visit(last.ID, e)
			}
		}
		err := k.stores[i].loadPrefixes([][]byte{history.Deletions.Prefix()}, func(r record) {
			if r.Name != last.Name {
				finish()
			}
			last = record{r.Key, append(last.value[:0], r.value...)}
		})
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		finish()
	}
	return nil
}

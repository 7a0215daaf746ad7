package state

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/storage"
)

// Groups contains those groups of a shard that are in memory. It has only their hard state, which a replay of the log restores.
type Groups struct {
	byID      map[string]*Group
	recent    *Group              // the group of the latest record; most steps write only records of one group
	producers map[int64]*producer // the producers with pending records, by id
}

// Group is the hard state of one group: the state that a replay of the log restores. A Group exists while it has a record.
type Group struct {
	id         string
	classic    *Classic
	classicAt  storage.Offset
	topics     map[string]*topic         // offsets with keys of version 1; nil until there are two topics
	recent     *topic                    // the last topic that was looked up, or the only one
	count      int                       // number of offsets with keys of version 1
	bytes      int                       // memory of topics, names, metadata and other records
	legacy     map[TopicPartition]Offset // offsets with keys of version 0, which new offsets do not use
	other      map[string]other          // records of the kind KindOther, by key
	otherTypes map[groupmeta.Type]int    // the number of these records for each type
	problems   map[recordKey]Record      // unreadable records
	last       storage.Offset
	resets     int

	pending      map[int64]pending // pending records, by producer id
	pendingCount int
	pendingBad   int // unreadable pending records
}

// TopicPartition is a partition of a topic.
type TopicPartition struct {
	Topic     string
	Partition int32
}

// NewGroups returns an empty state.
func NewGroups() *Groups { return &Groups{byID: map[string]*Group{}, producers: map[int64]*producer{}} }

// Group returns a group, or nil if it is not in memory or does not exist.
func (s *Groups) Group(id string) *Group { return s.byID[id] }

// Len returns the number of groups in memory.
func (s *Groups) Len() int { return len(s.byID) }

// All is an iterator: it calls visit for each group in memory, sorted by id.
func (s *Groups) All(visit func(*Group)) {
	for _, id := range slices.Sorted(maps.Keys(s.byID)) {
		visit(s.byID[id])
	}
}

// Evict removes a group from memory. Its records stay in the log.
func (s *Groups) Evict(id string) {
	if g := s.byID[id]; g != nil {
		for producer := range g.pending {
			s.removeProducer(g, producer)
		}
	}
	s.remove(id)
}

// Apply applies a record and returns its group. It returns nil if the group no longer exists, or if the record belongs
// to no group. Records with the same key must be applied in the order of their offsets. Pending records are an
// exception: they may also be applied after records with higher offsets.
func (s *Groups) Apply(offset storage.Offset, rec *Record) *Group {
	switch rec.Kind {
	case KindMarker:
		s.endTransaction(offset, rec)
		return nil
	case KindOrphan:
		return nil
	}
	g := s.recent
	if g == nil || g.id != rec.Group {
		if g = s.byID[rec.Group]; g == nil {
			g = &Group{id: rec.Group, last: -1}
			s.byID[rec.Group] = g
		}
		s.recent = g
	}
	g.last = max(g.last, offset)
	switch {
	case rec.Tombstone: // a tombstone deletes at once, even in a transaction
		g.put(offset, rec)
		if len(g.pending) > 0 {
			s.deletePending(g, rec.recordKey())
		}
	case rec.Txn.Kind == storage.Pending:
		s.addPending(g, offset, rec)
	default:
		g.put(offset, rec)
	}
	if !g.exists() {
		s.remove(rec.Group)
		return nil
	}
	return g
}

// Replaced returns the log offset of the current record with the same key as rec, or -1.
func (s *Groups) Replaced(rec *Record) storage.Offset {
	g := s.recent
	if g == nil || g.id != rec.Group {
		g = s.byID[rec.Group]
	}
	if g == nil || rec.Kind == KindMarker || rec.Kind == KindOrphan {
		return -1
	}
	return g.currentAt(rec.recordKey())
}

func (s *Groups) remove(id string) {
	delete(s.byID, id)
	s.recent = nil
}

// put makes a record the current one of its key. The record no longer belongs to a transaction.
func (g *Group) put(offset storage.Offset, rec *Record) {
	if len(g.problems) > 0 {
		delete(g.problems, rec.recordKey())
	}
	switch rec.Kind {
	case KindOffset:
		g.putOffset(offset, rec)
	case KindGroup:
		g.classic, g.classicAt = rec.Classic, offset
		if rec.Tombstone {
			g.classic = nil
		}
	case KindOther:
		g.putOther(offset, rec)
	case KindUnreadable:
		g.putUnreadable(offset, rec)
	default:
		panic(fmt.Sprintf("group %q, offset %d: record of unknown kind %d", rec.Group, offset, rec.Kind))
	}
}

// stored returns a copy of the record to keep in memory. The copy has its log offset set, and belongs to no transaction.
func (r *Record) stored(offset storage.Offset) Record {
	out := *r
	out.Offset.At, out.Txn = offset, storage.Txn{}
	return out
}

// putUnreadable stores an unreadable record. It deletes a readable record with the same key.
func (g *Group) putUnreadable(offset storage.Offset, rec *Record) {
	key := rec.recordKey()
	switch key.kind {
	case KindOffset:
		g.putOffset(offset, &Record{Topic: key.topic, Partition: key.partition, LegacyKey: key.legacy, Tombstone: true})
	case KindGroup:
		g.classic = nil
	default:
		g.deleteOther(key.bytes)
	}
	if rec.Tombstone {
		return
	}
	if g.problems == nil {
		g.problems = map[recordKey]Record{}
	}
	g.problems[key] = rec.stored(offset)
}

func (g *Group) putOffset(offset storage.Offset, rec *Record) {
	if rec.LegacyKey {
		tp := TopicPartition{rec.Topic, rec.Partition}
		if was, has := g.legacy[tp]; has {
			g.bytes -= len(tp.Topic) + len(was.Metadata)
		}
		if rec.Tombstone {
			delete(g.legacy, tp)
			return
		}
		if g.legacy == nil {
			g.legacy = map[TopicPartition]Offset{}
		}
		o := rec.Offset
		o.At = offset
		g.legacy[tp] = o
		g.bytes += len(tp.Topic) + len(o.Metadata)
		return
	}
	if rec.Tombstone {
		g.deleteCurrent(rec.Topic, rec.Partition)
	} else {
		g.putCurrent(offset, rec)
	}
}

func (g *Group) exists() bool {
	return g.classic != nil || g.count > 0 || len(g.legacy) > 0 || len(g.other) > 0 || len(g.problems) > 0 || len(g.pending) > 0
}

// ID returns the group's id.
func (g *Group) ID() string { return g.id }

// Classic returns the classic group as its latest record stores it, or nil. The result must not be changed.
func (g *Group) Classic() *Classic { return g.classic }

// EachPartition calls visit for each partition with a committed or pending offset, sorted by topic and partition.
func (g *Group) EachPartition(visit func(topic string, partition int32)) {
	all := map[TopicPartition]struct{}{}
	g.EachOffset(func(topic string, partition int32, _ Offset) { all[TopicPartition{topic, partition}] = struct{}{} })
	for _, p := range g.pending {
		for key := range p {
			if key.kind == KindOffset {
				all[TopicPartition{key.topic, key.partition}] = struct{}{}
			}
		}
	}
	for _, tp := range slices.SortedFunc(maps.Keys(all), compare) {
		visit(tp.Topic, tp.Partition)
	}
}

func compare(a, b TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// HasLegacy reports whether a partition has a committed or pending offset with a key of version 0.
func (g *Group) HasLegacy(topic string, partition int32) bool {
	_, has := g.legacy[TopicPartition{topic, partition}]
	return has || g.hasPending(recordKey{kind: KindOffset, topic: topic, partition: partition, legacy: true})
}

// HasCurrent reports whether a partition has a committed or pending offset with a key of version 1.
func (g *Group) HasCurrent(topic string, partition int32) bool {
	t, _ := g.current(topic, partition)
	return t != nil || g.hasPending(recordKey{kind: KindOffset, topic: topic, partition: partition})
}

// Problems is an iterator: it calls visit for each unreadable record, sorted by key. The pending ones come last.
func (g *Group) Problems(visit func(Record)) {
	recs := slices.Collect(maps.Values(g.problems))
	slices.SortFunc(recs, func(a, b Record) int { return bytes.Compare(a.Key, b.Key) })
	for _, r := range recs {
		visit(r)
	}
	g.EachPending(func(r Record) {
		if r.Kind == KindUnreadable {
			visit(r)
		}
	})
}

// Quarantined reports whether the group has an unreadable record, including pending ones.
func (g *Group) Quarantined() bool { return len(g.problems) > 0 || g.pendingBad > 0 }

// Last returns the log offset of the latest record that was applied to the group.
func (g *Group) Last() storage.Offset { return g.last }

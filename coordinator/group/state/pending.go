package state

import (
	"cmp"
	"maps"
	"slices"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/storage"
)

// recordKey is a decoded key. A record supersedes all earlier ones with an equal recordKey.
type recordKey struct {
	kind Kind

	// These fields are only set for the kind KindOffset.
	topic     string
	partition int32
	legacy    bool

	// bytes is the whole encoded key. It is only set for the kind KindOther.
	bytes string
}

// recordKey returns the record's key. For an unreadable record it decodes the key again.
func (r *Record) recordKey() recordKey {
	switch r.Kind {
	case KindOffset:
		return recordKey{kind: KindOffset, topic: r.Topic, partition: r.Partition, legacy: r.LegacyKey}
	case KindGroup:
		return recordKey{kind: KindGroup}
	case KindUnreadable:
		return decodeKey(r.Key)
	}
	return recordKey{kind: KindOther, bytes: string(r.Key)}
}

func decodeKey(key []byte) recordKey {
	if _, t, err := groupmeta.GroupOfKey(key); err == nil {
		switch t {
		case groupmeta.TypeOffsetCommit:
			var k groupmeta.OffsetCommitKey
			if k.Decode(key) == nil {
				return recordKey{kind: KindOffset, topic: k.Topic, partition: k.Partition}
			}
		case groupmeta.TypeLegacyOffsetCommit:
			var k groupmeta.LegacyOffsetCommitKey
			if k.Decode(key) == nil {
				return recordKey{kind: KindOffset, topic: k.Topic, partition: k.Partition, legacy: true}
			}
		case groupmeta.TypeGroupMetadata:
			return recordKey{kind: KindGroup}
		}
	}
	return recordKey{kind: KindOther, bytes: string(key)}
}

// pending contains a producer's pending records in one group.
type pending map[recordKey]Record

// producer describes a producer that has pending records in the shard.
type producer struct {
	epoch  int16 // highest epoch of its pending records
	groups map[string]struct{}
}

// addPending adds a record of a transaction.
func (s *Groups) addPending(g *Group, offset storage.Offset, rec *Record) {
	id, key := rec.Txn.Producer, rec.recordKey()
	if g.pending[id] == nil {
		if g.pending == nil {
			g.pending = map[int64]pending{}
		}
		g.pending[id] = pending{}
		p := s.producers[id]
		if p == nil {
			p = &producer{groups: map[string]struct{}{}}
			s.producers[id] = p
		}
		p.groups[g.id] = struct{}{}
	}
	s.producers[id].epoch = max(s.producers[id].epoch, rec.Txn.Epoch)
	g.countPending(g.pending[id][key], -1)
	kept := *rec
	kept.Offset.At = offset
	g.pending[id][key] = kept
	g.countPending(kept, 1)
}

// countPending adds by to the group's counts of pending records. It does nothing if rec is not pending.
func (g *Group) countPending(rec Record, by int) {
	if rec.Txn.Kind != storage.Pending {
		return
	}
	g.pendingCount += by
	if rec.Kind == KindUnreadable {
		g.pendingBad += by
	}
}

// deletePending deletes the pending records of a key, for all producers.
func (s *Groups) deletePending(g *Group, key recordKey) {
	for id, p := range g.pending {
		if rec, has := p[key]; has {
			g.countPending(rec, -1)
			delete(p, key)
			if len(p) == 0 {
				s.removeProducer(g, id)
			}
		}
	}
}

// removeProducer removes a producer's pending records from a group.
func (s *Groups) removeProducer(g *Group, id int64) {
	delete(g.pending, id)
	if len(g.pending) == 0 {
		g.pending = nil
	}
	delete(s.producers[id].groups, g.id)
	if len(s.producers[id].groups) == 0 {
		delete(s.producers, id)
	}
}

// endTransaction applies a marker to all groups. After a commit, pending records become the current ones, unless there
// is a later record with the same key.
func (s *Groups) endTransaction(offset storage.Offset, marker *Record) {
	id := marker.Txn.Producer
	for _, name := range s.Open(id) {
		g := s.byID[name]
		g.last = max(g.last, offset)
		for key, rec := range g.pending[id] {
			g.countPending(rec, -1)
			if marker.Txn.Kind == storage.Commit && rec.Offset.At > g.currentAt(key) {
				rec.Txn = marker.Txn // for Group.IsFromTxn
				g.put(rec.Offset.At, &rec)
			}
		}
		s.removeProducer(g, id)
		if !g.exists() {
			s.remove(name)
		}
	}
}

// Outcome returns the pending offsets of a producer that would take effect if its transaction committed now. It omits those for
// which isWanted is false. There is one list for each group, in the order of the group ids. The returned records are not marked
// as transactional.
func (s *Groups) Outcome(producerID int64, isWanted func(*Group, Record) bool) (all [][]Record) {
	p := s.producers[producerID]
	if p == nil {
		return nil
	}
	for id := range p.groups {
		g := s.byID[id]
		var recs []Record
		for _, rec := range g.pending[producerID] {
			if rec.Kind != KindOffset || !isWanted(g, rec) {
				continue
			}
			if o, has := g.Offset(rec.Topic, rec.Partition); !has || rec.Offset.At > o.At {
				recs = append(recs, rec.stored(rec.Offset.At))
			}
		}
		if recs != nil {
			slices.SortFunc(recs, func(a, b Record) int { return cmp.Compare(a.Offset.At, b.Offset.At) })
			all = append(all, recs)
		}
	}
	slices.SortFunc(all, func(a, b []Record) int { return cmp.Compare(a[0].Group, b[0].Group) })
	return all
}

// currentAt returns the log offset of the current record with a key, or -1.
func (g *Group) currentAt(key recordKey) storage.Offset {
	if rec, unreadable := g.problems[key]; unreadable {
		return rec.Offset.At
	}
	switch key.kind {
	case KindOffset:
		if key.legacy {
			if o, has := g.legacy[TopicPartition{key.topic, key.partition}]; has {
				return o.At
			}
		} else if t, i := g.current(key.topic, key.partition); t != nil {
			return t.parts[i].at
		}
	case KindGroup:
		if g.classic != nil {
			return g.classicAt
		}
	default:
		if o, has := g.other[key.bytes]; has {
			return o.at
		}
	}
	return -1
}

// Open returns the sorted ids of the groups in which a producer has pending records.
func (s *Groups) Open(producerID int64) []string {
	p := s.producers[producerID]
	if p == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(p.groups))
}

// Epoch returns the highest epoch of a producer's pending records, or -1.
func (s *Groups) Epoch(producerID int64) int16 {
	if p := s.producers[producerID]; p != nil {
		return p.epoch
	}
	return -1
}

// Pending returns the number of pending records.
func (g *Group) Pending() int { return g.pendingCount }

// HasValue reports whether a partition's committed offset, or one of its pending offsets, has this value and metadata. The Group
// may be nil.
func (g *Group) HasValue(topic string, partition int32, offset int64, metadata string) bool {
	if g == nil {
		return false
	}
	for _, p := range g.pending {
		if rec, has := p[recordKey{kind: KindOffset, topic: topic, partition: partition}]; has && rec.Offset.Offset == offset && rec.Offset.Metadata == metadata {
			return true
		}
	}
	o, has := g.Offset(topic, partition)
	return has && o.Offset == offset && o.Metadata == metadata
}

// HasPending reports whether a partition has a pending offset, with a key of any version.
func (g *Group) HasPending(topic string, partition int32) bool {
	if len(g.pending) == 0 {
		return false
	}
	key := recordKey{kind: KindOffset, topic: topic, partition: partition}
	if g.hasPending(key) {
		return true
	}
	key.legacy = true
	return g.hasPending(key)
}

func (g *Group) hasPending(key recordKey) bool {
	for _, p := range g.pending {
		if _, has := p[key]; has {
			return true
		}
	}
	return false
}

// EachPending calls visit for each pending record, sorted by producer and offset.
func (g *Group) EachPending(visit func(Record)) {
	for _, id := range slices.Sorted(maps.Keys(g.pending)) {
		recs := slices.Collect(maps.Values(g.pending[id]))
		slices.SortFunc(recs, func(a, b Record) int { return cmp.Compare(a.Offset.At, b.Offset.At) })
		for _, r := range recs {
			visit(r)
		}
	}
}

// OpenTransaction is a producer's open transaction in one group.
type OpenTransaction struct {
	Producer int64
	Epoch    int16 // epoch of the latest record
	Offsets  int
	// First and Last are the positions of its first and last record in the log.
	First, Last storage.Offset
}

// Transactions returns the group's open transactions, sorted by producer.
func (g *Group) Transactions() []OpenTransaction {
	var all []OpenTransaction
	g.EachPending(func(r Record) {
		if n := len(all); n == 0 || all[n-1].Producer != r.Txn.Producer {
			all = append(all, OpenTransaction{Producer: r.Txn.Producer, First: r.Offset.At})
		}
		t := &all[len(all)-1]
		t.Epoch, t.Last = r.Txn.Epoch, r.Offset.At
		t.Offsets++
	})
	return all
}

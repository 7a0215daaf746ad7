package state

import (
	"cmp"
	"maps"
	"slices"
	"unsafe"

	"github.com/kcoord/kcoord/internal/codec/recordbin"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/storage"
)

// topic contains a group's committed offsets of one topic, sorted by partition. In most topics all partitions have an
// offset. Then the index in parts is the partition's number.
//
// Offsets take most of a node's memory. So parts has no pointers, which the garbage collector would have to visit, and
// no fields that are usually the same for all partitions.
type topic struct {
	name  string
	id    [16]byte // topic id of the first offset that was stored
	parts []compactOffset
	// details has an element for each element of parts. It is nil until an offset has metadata, an expiry time, or a topic id
	// that differs from the field id.
	details []details
	// plainEnd is the log position after the topic's latest offset that is not known to come from a transaction. The key table does
	// not store how an offset was committed, so that includes all offsets that were loaded from it.
	plainEnd storage.Offset
}

// compactOffset and details together contain the fields of an Offset. Times are in milliseconds; -1 means none.
type compactOffset struct {
	offset      int64
	committed   int64
	at          storage.Offset
	partition   int32
	leaderEpoch int32
	habit       history.Habit
}

type details struct {
	metadata string
	expires  int64
	topicID  [16]byte
}

func (t *topic) detailsAt(i int) details {
	if t.details == nil {
		return details{expires: -1, topicID: t.id}
	}
	return t.details[i]
}

func (t *topic) offsetAt(i int) Offset {
	k, d := &t.parts[i], t.detailsAt(i)
	return Offset{
		Offset: k.offset, LeaderEpoch: k.leaderEpoch, Metadata: d.metadata,
		Committed: recordbin.Instant(k.committed), Expires: recordbin.Instant(d.expires), TopicID: d.topicID, At: k.at, Habit: k.habit,
	}
}

func (t *topic) set(i int, at storage.Offset, partition int32, o *Offset) {
	t.parts[i] = compactOffset{offset: o.Offset, committed: recordbin.Millis(o.Committed), at: at, partition: partition, leaderEpoch: o.LeaderEpoch, habit: o.Habit}
	if t.details == nil {
		if o.Metadata == "" && o.Expires.IsZero() && o.TopicID == t.id {
			return
		}
		t.details = slices.Repeat([]details{t.detailsAt(i)}, len(t.parts))
	}
	t.details[i] = details{o.Metadata, recordbin.Millis(o.Expires), o.TopicID}
}

// size returns the memory of the topic without its name and metadata.
func (t *topic) size() int {
	return int(unsafe.Sizeof(*t)) + cap(t.parts)*int(unsafe.Sizeof(compactOffset{})) + cap(t.details)*int(unsafe.Sizeof(details{}))
}

// insert inserts a zero element. It grows the slice by a quarter, whereas append would double it.
func insert[E any](s []E, i int) []E {
	if len(s) == cap(s) {
		s = append(slices.Grow([]E(nil), len(s)+len(s)/4+1), s...)
	}
	return slices.Insert(s, i, *new(E))
}

// find returns the index of a partition, or where to insert it.
func (t *topic) find(partition int32) (at int, found bool) {
	if i := int(partition); i >= 0 && i < len(t.parts) && t.parts[i].partition == partition {
		return i, true
	}
	return slices.BinarySearchFunc(t.parts, partition, func(k compactOffset, p int32) int { return cmp.Compare(k.partition, p) })
}

// current returns the topic and the index of a committed offset with a key of version 1. The topic is nil if there is no
// such offset.
func (g *Group) current(name string, partition int32) (*topic, int) {
	if t := g.topic(name); t != nil {
		if i, found := t.find(partition); found {
			return t, i
		}
	}
	return nil, 0
}

// topic returns the offsets of a topic, or nil. It remembers the last topic, because most requests concern only one.
func (g *Group) topic(name string) *topic {
	if t := g.recent; t != nil && t.name == name {
		return t
	}
	t := g.topics[name]
	if t != nil {
		g.recent = t
	}
	return t
}

func (g *Group) addTopic(name string, id [16]byte) *topic {
	t := &topic{name: name, id: id}
	if g.topics == nil && g.recent != nil {
		g.topics = map[string]*topic{g.recent.name: g.recent}
	}
	if g.topics != nil {
		g.topics[t.name] = t
	}
	g.recent = t
	g.bytes += t.size() + len(name)
	return t
}

// putCurrent sets an offset with a key of version 1.
func (g *Group) putCurrent(offset storage.Offset, rec *Record) {
	name, partition, o := rec.Topic, rec.Partition, &rec.Offset
	t := g.topic(name)
	if t == nil {
		t = g.addTopic(name, o.TopicID)
	}
	if rec.Txn.Kind == storage.Plain {
		t.plainEnd = max(t.plainEnd, offset+1)
	}
	before := t.size()
	i, found := t.find(partition)
	if !found {
		t.parts = insert(t.parts, i)
		if t.details != nil {
			t.details = insert(t.details, i)
		}
		g.count++
	} else if o.Offset < t.parts[i].offset {
		g.resets++
	}
	if t.details != nil {
		before += len(t.details[i].metadata)
	}
	t.set(i, offset, partition, o)
	g.bytes += t.size() + len(o.Metadata) - before
}

// deleteCurrent deletes an offset with a key of version 1.
func (g *Group) deleteCurrent(name string, partition int32) {
	t, i := g.current(name, partition)
	if t == nil {
		return
	}
	t.parts = slices.Delete(t.parts, i, i+1)
	if t.details != nil {
		g.bytes -= len(t.details[i].metadata)
		t.details = slices.Delete(t.details, i, i+1)
	}
	g.count--
	if len(t.parts) == 0 {
		delete(g.topics, name)
		g.recent = nil
		g.bytes -= t.size() + len(name)
	}
}

// Offset returns a committed offset. If there are records with keys of both versions, the later one counts.
func (g *Group) Offset(topic string, partition int32) (Offset, bool) {
	t, i := g.current(topic, partition)
	if len(g.legacy) > 0 {
		if l, has := g.legacy[TopicPartition{topic, partition}]; has && (t == nil || l.At > t.parts[i].at) {
			return l, true
		}
	}
	if t == nil {
		return Offset{}, false
	}
	return t.offsetAt(i), true
}

// IsFromTxn reports whether a transaction is known to have written o, a committed offset of the given topic.
func (g *Group) IsFromTxn(topic string, o Offset) bool {
	t := g.topic(topic)
	return t != nil && len(g.legacy) == 0 && o.At >= t.plainEnd
}

// AreFromTxns reports whether IsFromTxn is true for all committed offsets of a topic. The Group may be nil.
func (g *Group) AreFromTxns(topic string) bool {
	if g == nil {
		return true
	}
	t := g.topic(topic)
	return len(g.legacy) == 0 && (t == nil || !slices.ContainsFunc(t.parts, func(k compactOffset) bool { return k.at < t.plainEnd }))
}

// GoesBack reports whether the offset in record r is lower than the committed offset of the same partition.
func (g *Group) GoesBack(r *Record) bool {
	if len(g.legacy) > 0 {
		o, has := g.Offset(r.Topic, r.Partition)
		return has && r.Offset.Offset < o.Offset
	}
	t, i := g.current(r.Topic, r.Partition)
	return t != nil && r.Offset.Offset < t.parts[i].offset
}

// Continues reports whether a partition has a committed offset, and the given offset and leader epoch are at least as high as the
// committed ones. The Group may be nil.
func (g *Group) Continues(topic string, partition int32, offset int64, leaderEpoch int32) bool {
	if g == nil {
		return false
	}
	t, i := g.current(topic, partition)
	return t != nil && offset >= t.parts[i].offset && (leaderEpoch < 0 || leaderEpoch >= t.parts[i].leaderEpoch)
}

// Habits is an iterator over the history.Habit of each committed offset, which tracks how its partition is usually committed. The
// caller may change them, because they are never stored.
func (g *Group) Habits(visit func(*history.Habit) bool) {
	for _, t := range g.sortedTopics() {
		for i := range t.parts {
			if !visit(&t.parts[i].habit) {
				return
			}
		}
	}
}

// HabitOf returns the committed offset of a partition and its history.Habit, which the caller may change. The habit is nil if
// there is no offset.
func (g *Group) HabitOf(topic string, partition int32) (offset int64, habit *history.Habit) {
	t, i := g.current(topic, partition)
	if t == nil {
		return 0, nil
	}
	return t.parts[i].offset, &t.parts[i].habit
}

// Resets returns how often a committed offset has gone back since the group was loaded.
func (g *Group) Resets() int { return g.resets }

// Offsets returns the number of committed offsets.
func (g *Group) Offsets() int { return g.count + len(g.legacy) }

// Size returns the approximate size of the group in memory, without members and pending offsets.
func (g *Group) Size() int {
	const mapBase, mapEntry, record = 200, 40, 500
	size := int(unsafe.Sizeof(*g)) + mapEntry + (len(g.legacy)+len(g.other))*record + g.bytes
	if g.topics != nil {
		size += mapBase + len(g.topics)*mapEntry
	}
	if g.classic != nil {
		size += int(unsafe.Sizeof(*g.classic))
	}
	return size
}

// sortedTopics returns the topics sorted by name. It includes only those that have offsets with keys of version 1.
func (g *Group) sortedTopics() []*topic {
	if g.topics == nil && g.recent != nil {
		return []*topic{g.recent}
	}
	return slices.SortedFunc(maps.Values(g.topics), func(a, b *topic) int { return cmp.Compare(a.name, b.name) })
}

// EachOffset calls visit for each committed offset, sorted by topic and partition.
func (g *Group) EachOffset(visit func(topic string, partition int32, o Offset)) {
	if len(g.legacy) > 0 {
		g.eachWithLegacy(visit)
		return
	}
	for _, t := range g.sortedTopics() {
		for i := range t.parts {
			visit(t.name, t.parts[i].partition, t.offsetAt(i))
		}
	}
}

// eachWithLegacy does the same as EachOffset, for groups that also have offsets with keys of version 0.
func (g *Group) eachWithLegacy(visit func(topic string, partition int32, o Offset)) {
	tps := make([]TopicPartition, 0, g.Offsets())
	for _, t := range g.sortedTopics() {
		for i := range t.parts {
			tps = append(tps, TopicPartition{t.name, t.parts[i].partition})
		}
	}
	for tp := range g.legacy {
		if t, _ := g.current(tp.Topic, tp.Partition); t == nil {
			tps = append(tps, tp)
		}
	}
	slices.SortFunc(tps, compare)
	for _, tp := range tps {
		o, _ := g.Offset(tp.Topic, tp.Partition)
		visit(tp.Topic, tp.Partition, o)
	}
}

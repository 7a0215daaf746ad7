package state

import (
	"cmp"
	"slices"

	"github.com/kcoord/kcoord/internal/recordbin"
	"github.com/kcoord/kcoord/storage"
)

// topic contains a group's committed offsets of one topic, sorted by partition. In most topics all partitions have an
// offset. Then the index in parts is the partition's number.
type topic struct {
	name  string
	parts []compactOffset
}

// compactOffset contains the same fields as Offset, but takes less memory. This matters, because groups can have many
// offsets. Times are in milliseconds; -1 means none.
type compactOffset struct {
	offset      int64
	committed   int64
	expires     int64
	at          storage.Offset
	partition   int32
	leaderEpoch int32
	metadata    string
	topicID     [16]byte
}

func compact(at storage.Offset, partition int32, o *Offset) compactOffset {
	return compactOffset{
		offset: o.Offset, committed: recordbin.Millis(o.Committed), expires: recordbin.Millis(o.Expires), at: at,
		partition: partition, leaderEpoch: o.LeaderEpoch, metadata: o.Metadata, topicID: o.TopicID,
	}
}

func (k *compactOffset) expand() Offset {
	return Offset{
		Offset: k.offset, LeaderEpoch: k.leaderEpoch, Metadata: k.metadata,
		Committed: recordbin.Instant(k.committed), Expires: recordbin.Instant(k.expires), TopicID: k.topicID, At: k.at,
	}
}

// find returns the index of a partition, or where to insert it.
func (t *topic) find(partition int32) (at int, found bool) {
	if i := int(partition); i >= 0 && i < len(t.parts) && t.parts[i].partition == partition {
		return i, true
	}
	return slices.BinarySearchFunc(t.parts, partition, func(k compactOffset, p int32) int { return cmp.Compare(k.partition, p) })
}

// current returns the committed offset with a key of version 1, or nil.
func (g *Group) current(name string, partition int32) *compactOffset {
	if t := g.topic(name); t != nil {
		if i, found := t.find(partition); found {
			return &t.parts[i]
		}
	}
	return nil
}

// topic returns the offsets of a topic, or nil. It remembers the last topic, because most requests concern only one.
func (g *Group) topic(name string) *topic {
	if t := g.recent; t != nil && t.name == name {
		return t
	}
	t := g.offsets[name]
	if t != nil {
		g.recent = t
	}
	return t
}

// putCurrent sets an offset with a key of version 1.
func (g *Group) putCurrent(offset storage.Offset, name string, partition int32, o *Offset) {
	t := g.topic(name)
	if t == nil {
		if g.offsets == nil {
			g.offsets = map[string]*topic{}
		}
		t = &topic{name: name}
		g.offsets[name], g.recent = t, t
		g.text += len(name)
	}
	i, found := t.find(partition)
	if !found {
		t.parts = slices.Insert(t.parts, i, compactOffset{})
		g.count++
	} else if o.Offset < t.parts[i].offset {
		g.resets++
	}
	g.text += len(o.Metadata) - len(t.parts[i].metadata)
	t.parts[i] = compact(offset, partition, o)
}

// deleteCurrent deletes an offset with a key of version 1.
func (g *Group) deleteCurrent(name string, partition int32) {
	t := g.topic(name)
	if t == nil {
		return
	}
	i, found := t.find(partition)
	if !found {
		return
	}
	g.text -= len(t.parts[i].metadata)
	t.parts = slices.Delete(t.parts, i, i+1)
	g.count--
	if len(t.parts) == 0 {
		delete(g.offsets, name)
		g.recent = nil
		g.text -= len(name)
	}
}

// Offset returns a committed offset. If there are records with keys of both versions, the later one counts.
func (g *Group) Offset(topic string, partition int32) (Offset, bool) {
	k := g.current(topic, partition)
	if len(g.legacy) > 0 {
		if l, has := g.legacy[TopicPartition{topic, partition}]; has && (k == nil || l.At > k.at) {
			return l, true
		}
	}
	if k == nil {
		return Offset{}, false
	}
	return k.expand(), true
}

// Resets returns how often a committed offset has gone back since the group was loaded.
func (g *Group) Resets() int { return g.resets }

// Offsets returns the number of committed offsets.
func (g *Group) Offsets() int { return g.count + len(g.legacy) }

// Size returns the approximate size of the group in memory, without members and pending offsets.
func (g *Group) Size() int {
	const group, topic, offset, record = 350, 100, 80, 500
	return group + len(g.offsets)*topic + g.count*offset + (len(g.legacy)+len(g.other))*record + g.text
}

// EachOffset calls visit for each committed offset, sorted by topic and partition.
func (g *Group) EachOffset(visit func(topic string, partition int32, o Offset)) {
	names := make([]string, 0, len(g.offsets))
	for name := range g.offsets {
		names = append(names, name)
	}
	if len(g.legacy) > 0 {
		g.eachWithLegacy(names, visit)
		return
	}
	slices.Sort(names)
	for _, name := range names {
		parts := g.offsets[name].parts
		for i := range parts {
			visit(name, parts[i].partition, parts[i].expand())
		}
	}
}

// eachWithLegacy does the same as EachOffset, for groups that also have offsets with keys of version 0.
func (g *Group) eachWithLegacy(names []string, visit func(topic string, partition int32, o Offset)) {
	tps := make([]TopicPartition, 0, g.Offsets())
	for _, name := range names {
		parts := g.offsets[name].parts
		for i := range parts {
			tps = append(tps, TopicPartition{name, parts[i].partition})
		}
	}
	for tp := range g.legacy {
		if g.current(tp.Topic, tp.Partition) == nil {
			tps = append(tps, tp)
		}
	}
	slices.SortFunc(tps, compare)
	for _, tp := range tps {
		o, _ := g.Offset(tp.Topic, tp.Partition)
		visit(tp.Topic, tp.Partition, o)
	}
}

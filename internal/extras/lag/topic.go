package lag

import "iter"

// Topics returns the topics in which at least one partition has a known lag.
func (g *Group) Topics() iter.Seq[Topic] {
	return func(yield func(Topic) bool) {
		for t := range g.allTopics {
			if t.partitions > 0 && !yield(t) {
				return
			}
		}
	}
}

// AllTopics is like Topics, but also returns the topics in which no partition has a known lag.
func (g *Group) AllTopics() iter.Seq[Topic] { return g.allTopics }

func (g *Group) allTopics(yield func(Topic) bool) {
	for r := g.topics; len(r) > 0; {
		t, size := Topic{Name: g.names[r.next()]}, int64(0)
		t.read(&r)
		r.read(&t.uncommitted, &t.unknown, &t.unassigned, &t.unassignedLost, &t.offsets, &size)
		t.data = r.take(size)
		if !yield(t) {
			return
		}
	}
}

// Topic is the lag of a group in a topic.
type Topic struct {
	Name string
	Total

	uncommitted, unknown       int64   // the number of partitions with records but no offset, and the number whose lag is not fully known
	unassigned, unassignedLost int64   // see Unassigned and UnassignedLost
	offsets                    int64   // the sum of the committed offsets
	data                       varints // for each partition its number, lag, age and offset
}

// appendTo encodes t in the format that Group.allTopics reads. The argument index is the position of the topic's name in
// Snapshot.topics.
func (t Topic) appendTo(v *varints, index int64) {
	v.add(index)
	t.Total.appendTo(v)
	v.add(t.uncommitted, t.unknown, t.unassigned, t.unassignedLost, t.offsets, int64(len(t.data)))
	*v = append(*v, t.data...)
}

// Unassigned returns the number of records that wait in partitions without a member, although the group has members.
func (t Topic) Unassigned() int64 { return t.unassigned }

// UnassignedLost is like Lost, for a topic that no member subscribes to. Lost is 0 for such a topic, because the group may have
// stopped reading it on purpose.
func (t Topic) UnassignedLost() int64 { return t.unassignedLost }

// IsUnread reports whether the group lags in the topic, or has a partition with records but no offset.
func (t Topic) IsUnread() bool { return t.records > 0 || t.uncommitted > 0 }

// IsPartial reports whether the lag or its age is unknown in some partitions.
func (t Topic) IsPartial() bool { return t.unknown > 0 }

// Partitions yields each partition's number and its lag. The lag leaves out the lost records. Partitions yields nothing unless
// Cache.KeepPartitions is set.
func (t Topic) Partitions() iter.Seq2[int32, Total] {
	return func(yield func(int32, Total) bool) {
		for r := t.data; len(r) > 0; {
			if p := readPartition(&r); !yield(p.number, p.lag) {
				return
			}
		}
	}
}

// Offsets is like Partitions, but returns the committed offsets.
func (t Topic) Offsets() iter.Seq2[int32, int64] {
	return func(yield func(int32, int64) bool) {
		for r := t.data; len(r) > 0; {
			if p := readPartition(&r); !yield(p.number, p.offset) {
				return
			}
		}
	}
}

// OffsetSum returns the sum of the committed offsets in the partitions whose end is known.
func (t Topic) OffsetSum() int64 { return t.offsets }

// keptPartition is the lag and the offset of one partition, as encoded in Topic.data. Partitions are stored there only if
// Cache.KeepPartitions is set.
type keptPartition struct {
	number int32
	lag    Total
	offset int64
}

func readPartition(v *varints) keptPartition {
	return keptPartition{int32(v.next()), Total{partitions: 1, records: v.next(), age: v.next()}, v.next()}
}

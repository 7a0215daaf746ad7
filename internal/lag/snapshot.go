package lag

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"
	"time"
)

// Snapshot is the lag of all groups. It never changes.
type Snapshot struct {
	Began         time.Time // the offsets and the ends are at least this new
	EndsUnknown   error     // why the ends of some partitions are unknown
	GroupsUnknown error     // why the offsets of some groups are unknown

	shards []shard
	topics []string
	work   int // the number of groups, offsets and partitions
}

// shard contains groups as varints, because a million groups would take hundreds of megabytes as structs.
type shard struct {
	groups []position // sorted by id
	data   []byte
}

type position struct {
	id string
	at int // in shard.data
}

// IsComplete reports whether all groups were read, and the ends of all existing partitions are known.
func (s *Snapshot) IsComplete() bool { return s.EndsUnknown == nil && s.GroupsUnknown == nil }

// Groups returns all readable groups, shard by shard.
func (s *Snapshot) Groups() iter.Seq[Group] {
	return func(yield func(Group) bool) {
		for i := range s.shards {
			for _, p := range s.shards[i].groups {
				if !yield(s.group(i, p)) {
					return
				}
			}
		}
	}
}

// Find returns a group of a shard. The result is false if the group is unreadable, or newer than the snapshot.
func (s *Snapshot) Find(shard int, id string) (Group, bool) {
	groups := s.shards[shard].groups
	i, found := slices.BinarySearchFunc(groups, id, func(p position, id string) int { return strings.Compare(p.id, id) })
	if !found {
		return Group{}, false
	}
	return s.group(shard, groups[i]), true
}

func (s *Snapshot) group(shard int, p position) Group {
	r := varints(s.shards[shard].data[p.at:])
	uncommitted := int(r.next())
	return Group{ID: p.id, Uncommitted: uncommitted, topics: r, names: s.topics}
}

// Group is the lag of a group.
type Group struct {
	ID string
	// Uncommitted counts the partitions that have records and are assigned to a member, but have no committed offset.
	Uncommitted int

	// For each topic: its index in names, its lag, the size of its partitions in bytes, and the partitions. Then the
	// value end.
	topics varints
	names  []string
}

// Lag returns the sum for all topics. The result is false if no partition has a known lag.
func (g Group) Lag() (sum int64, isKnown bool) {
	for t := range g.Topics() {
		sum, isKnown = sum+t.Lag, true
	}
	return sum, isKnown
}

// Topics returns the topics in which at least one partition has a known lag.
func (g Group) Topics() iter.Seq[Topic] {
	return func(yield func(Topic) bool) {
		r := g.topics
		for i := r.next(); i != end; i = r.next() {
			t := Topic{Name: g.names[i], Lag: r.next()}
			size := r.next()
			t.partitions, r = r[:size], r[size:]
			if !yield(t) {
				return
			}
		}
	}
}

// Topic is the lag of a group in a topic.
type Topic struct {
	Name string
	Lag  int64

	partitions varints // pairs of number and lag
}

// Partitions returns the number and the lag of each partition. It returns none without Cache.KeepPartitions.
func (t Topic) Partitions() iter.Seq2[int32, int64] {
	return func(yield func(int32, int64) bool) {
		for r := t.partitions; len(r) > 0; {
			if !yield(int32(r.next()), r.next()) {
				return
			}
		}
	}
}

// varints is a sequence of numbers.
type varints []byte

// end terminates a list of topics or partitions.
const end = -1

func (v *varints) add(numbers ...int64) {
	for _, n := range numbers {
		*v = binary.AppendVarint(*v, n)
	}
}

func (v *varints) next() int64 {
	n, size := binary.Varint(*v)
	*v = (*v)[size:]
	return n
}

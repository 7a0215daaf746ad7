package lag

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
)

// Snapshot is the lag of all groups. It never changes.
type Snapshot struct {
	Began         time.Time // the committed offsets and the end offsets were read at this time or later
	EndsUnknown   error     // why the ends of some partitions are unknown, in the topics of kcoord's groups
	GroupsUnknown error     // why the offsets of some groups are unknown
	UnreadShards  int       // the number of shards in which some groups could not be read
	BrokerUnknown error     // why some groups that the broker coordinates are missing or out of date
	HasPartitions bool      // Cache.KeepPartitions was set
	HasAges       bool      // Cache.SkipAges was not set
	HasLost       bool      // some group has lost records, or may have
	HasUnassigned bool      // some group has unread records in a partition that is assigned to none of its members
	HasUnknown    bool      // the lag of some partition is not fully known
	HasRules      bool      // some group is ignored, or has its own Rule.LateAfter
	Denied        int       // the number of partitions with lag that kcoord's account may not read

	// BrokerEndsUnknown is like EndsUnknown, for the topics that only the broker's groups read.
	BrokerEndsUnknown error
	// Ranges has the offset ranges of the known partitions of the groups' topics. It is nil if HasPartitions is false.
	Ranges Ranges
	// LateEnds has the end offset of each partition in which a group is late (see Group.Late). Ignored groups do not count.
	LateEnds map[timeline.Partition]int64

	rules    Rules
	outage   outage
	evidence Evidence
	unjudged map[string]string // why the scan could not get a group's offsets or assignment, by group
	arrivals map[timeline.Partition]arrivals
	losses   checks // the second reads of groups that seem to have lost records
	stalls   checks // the second reads of groups that seem to be stuck, or to have no members
	shards   []shard
	topics   []string // the encoded groups name a topic by its index in this list
	work     int      // the number of groups, offsets and partitions
}

// shard contains groups as varints, because a million groups would take hundreds of megabytes as structs.
type shard struct {
	groups []position // sorted by id
	data   []byte     // see Group.appendTo; during a computation, see entry
	now    int64      // the times in data are relative to this one

	findings     []finding
	watchProblem error // why the groups that the broker coordinates may be out of date: a BrokerError, or nil
}

// position says where a group's encoded data begins in its shard.
type position struct {
	id string
	at int // in shard.data
}

// IsComplete reports whether all groups were read, and the lag of all their partitions is known.
func (s *Snapshot) IsComplete() bool {
	return !s.hasFailures() && !s.HasUnknown && s.evidence.SharesUnknown == nil
}

func (s *Snapshot) hasFailures() bool {
	return s.EndsUnknown != nil || s.BrokerEndsUnknown != nil || s.GroupsUnknown != nil || s.BrokerUnknown != nil
}

// Len returns the number of Groups.
func (s *Snapshot) Len() (n int) {
	for _, in := range s.shards {
		n += len(in.groups)
	}
	return n
}

// Groups returns all readable groups, shard by shard.
func (s *Snapshot) Groups() iter.Seq[Group] {
	return func(yield func(Group) bool) {
		for i := range s.shards {
			for _, p := range s.shards[i].groups {
				if !yield(s.shards[i].group(p, s.topics)) {
					return
				}
			}
		}
	}
}

// Outlines is like Groups, but several times faster. It decodes only part of each Group: the exported fields, the state and the
// topics. Do not pass these partial Groups to Facts. Each iteration overwrites the previous Group.
func (s *Snapshot) Outlines() iter.Seq[*Group] {
	return func(yield func(*Group) bool) {
		var g Group
		for i := range s.shards {
			for _, p := range s.shards[i].groups {
				s.shards[i].readOutline(&g, p, s.topics)
				if !yield(&g) {
					return
				}
			}
		}
	}
}

// Find returns a group of a shard. The bool is false if the snapshot lacks the group, for example because the group was
// unreadable, or was created after the snapshot.
func (s *Snapshot) Find(shard int, id string) (Group, bool) {
	in := &s.shards[shard]
	i, found := in.search(id)
	if !found {
		return Group{}, false
	}
	return in.group(in.groups[i], s.topics), true
}

func (s *shard) search(id string) (int, bool) {
	return slices.BinarySearchFunc(s.groups, id, func(p position, id string) int { return strings.Compare(p.id, id) })
}

// varints is a sequence of numbers, encoded with binary.AppendVarint. Reading removes them from its front.
type varints []byte

func (v *varints) add(numbers ...int64) {
	b := *v
	for _, n := range numbers {
		b = binary.AppendVarint(b, n)
	}
	*v = b
}

// read is the reverse of add. It decodes the numbers inline instead of calling binary.Varint, because a scrape reads hundreds of
// numbers for each group.
func (v *varints) read(numbers ...*int64) {
	b, at := *v, 0
	for _, n := range numbers {
		zigzag := uint64(b[at] & 0x7f)
		for shift := 7; b[at] >= 0x80; shift += 7 {
			at++
			zigzag |= uint64(b[at]&0x7f) << (shift & 63)
		}
		at++
		*n = int64(zigzag>>1) ^ -int64(zigzag&1)
	}
	*v = (*v)[at:]
}

func (v *varints) next() (n int64) {
	v.read(&n)
	return n
}

// take returns the next bytes.
func (v *varints) take(size int64) (first varints) {
	first, *v = (*v)[:size], (*v)[size:]
	return first
}

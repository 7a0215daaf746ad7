package watcher

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/history"
)

// millis is a time in milliseconds since 1970. 0 means unknown.
type millis int64

func now() millis { return millis(time.Now().UnixMilli()) }

func (m millis) time() time.Time {
	if m <= 0 {
		return time.Time{}
	}
	return time.UnixMilli(int64(m)).UTC()
}

func (m millis) since(earlier millis) time.Duration {
	return time.Duration(m-earlier) * time.Millisecond
}

func (m millis) add(d time.Duration) millis { return m + millis(d.Milliseconds()) }

// polled is the placeholder partition number of a group whose state comes from polls.
const polled = -1

// group is the watcher's copy of a group at the broker. The copy of a deleted group stays until the watcher has stored a log
// position after the group's records. Without the copy, a restarted watcher would apply these records again, and repeat their
// events.
type group struct {
	id string
	membership
	topics  []topicOffsets // sorted by name
	pending []pendingOffsets

	partition int32             // the group's partition of __consumer_offsets, or the constant polled
	through   topiclog.Position // the stored state includes all records before this position

	latest, sampled millis // the times of the latest change and the latest sample
	quietUntil      millis // records up to this time get no events: kcoord has written them itself, or a check against the coordinator has found their changes
	givenBackAt     millis // when the watcher read kcoord's last write to the group, after kcoord gave it back to the broker; not stored
	askedAt         millis // the start of the latest poll or comparison that fetched the group's offsets; not stored
	refusedAt       millis // see wasRefused; not stored
	// The history lacks the commits between lostSince and lostUntil. lostSince is set when the record of an offset has vanished
	// from the log, and lostUntil when that offset gets its next record. endGap writes an event for this period, and clears both
	// fields.
	lostSince, lostUntil millis
	revision             uint32 // grows when members change or offsets are deleted, so that a comparison notices it; not stored
	streaks              uint8  // the number of the latest series of commits that seem to come from one consumer; see step.streak

	wasOwn   bool // kcoord had the group when the watcher read its latest record
	isCopy   bool // kcoord has deleted the group, and the broker has only the offsets that kcoord had copied there
	isDirty  bool // the group has changed since it was stored
	isStored bool // the group has a record in the history's store
	// lastJoinWasMirrors means that the latest member to join was not a client. It was the temporary member that kcoord uses when
	// it copies offsets to the broker. The field is not stored.
	lastJoinWasMirrors bool
	// identifiedAt is when the brokers last supplied a topic id that the group's records lack. It is not stored.
	identifiedAt millis
}

type topicOffsets struct {
	name    string
	id      [16]byte // zero: unknown
	offsets []offset // sorted by partition
}

// notInLog is the value of offset.at if the log has no record of the offset, although the coordinator may have it.
const notInLog = -2

// offset is a committed offset.
type offset struct {
	partition, leaderEpoch int32
	offset                 int64
	committed              millis
	at                     int64 // the offset of its record in __consumer_offsets; negative if there is none
	metadata               string
	habit                  history.Habit
	reader                 *member // the member that presumably commits it, or nil; see findReaders
	streak                 uint8   // identifies the series of commits, presumably from one consumer, that has set this offset; see step.streak
	isDoubted              bool    // its record has vanished from the log, and no later one has been read
}

// pendingOffsets are the offsets that an open transaction has committed to a group.
type pendingOffsets struct {
	producer int64
	entries  []entry
	note     *note // may be nil; not stored
}

// entry is an offset together with its topic. Lists of offsets use this form, for example those of a commit or of an open
// transaction.
type entry struct {
	topic   string
	topicID [16]byte
	offset
}

func (g *group) exists() bool { return g.kind != noKind || len(g.topics) > 0 || len(g.pending) > 0 }

// forget removes the group's contents without an event.
func (g *group) forget() {
	g.membership, g.topics, g.pending = membership{}, nil, nil
	g.lostSince, g.lostUntil, g.isCopy, g.givenBackAt, g.isDirty = 0, 0, false, 0, true
}

// leaveToKcoord forgets a group that kcoord owns.
func (g *group) leaveToKcoord() {
	g.forget()
	g.wasOwn = true
}

func (g *group) searchTopic(name string) (int, bool) {
	if len(g.topics) == 1 && g.topics[0].name == name {
		return 0, true
	}
	return slices.BinarySearchFunc(g.topics, name, func(t topicOffsets, name string) int { return strings.Compare(t.name, name) })
}

func (t *topicOffsets) search(partition int32) (int, bool) {
	if i := int(partition); 0 <= i && i < len(t.offsets) && t.offsets[i].partition == partition {
		return i, true
	}
	return slices.BinarySearchFunc(t.offsets, partition, func(o offset, partition int32) int { return cmp.Compare(o.partition, partition) })
}

// find returns a partition's offset and its topic. The offset is nil if the partition has none. The results are valid until an
// offset is added or removed.
func (g *group) find(topic string, partition int32) (*topicOffsets, *offset) {
	if i, has := g.searchTopic(topic); has {
		t := &g.topics[i]
		if j, has := t.search(partition); has {
			return t, &t.offsets[j]
		}
	}
	return nil, nil
}

// add adds a partition that has no offset yet. If the topic's slice must grow, add reserves space for at least room more
// partitions.
func (g *group) add(topic string, partition int32, room int) (*topicOffsets, *offset) {
	i, has := g.searchTopic(topic)
	if !has {
		g.topics = slices.Insert(g.topics, i, topicOffsets{name: topic})
	}
	t := &g.topics[i]
	if n := len(t.offsets); n == cap(t.offsets) { // grow in small increments, because doubling the capacity would waste memory if there are many small groups
		t.offsets = append(make([]offset, 0, n+1+max(room, n/4)), t.offsets...)
	}
	j, _ := t.search(partition)
	t.offsets = slices.Insert(t.offsets, j, offset{partition: partition, leaderEpoch: -1, offset: history.None, at: -1})
	return t, &t.offsets[j]
}

func (g *group) removePending(topic string, partition int32) {
	for i := range g.pending {
		g.pending[i].entries = slices.DeleteFunc(g.pending[i].entries, func(e entry) bool { return e.topic == topic && e.partition == partition })
	}
	g.pending = slices.DeleteFunc(g.pending, func(p pendingOffsets) bool { return len(p.entries) == 0 })
}

// remove deletes an offset. It returns the change if there was one.
func (g *group) remove(topic string, partition int32) (c history.Change, had bool) {
	t, o := g.find(topic, partition)
	if o == nil {
		return c, false
	}
	c = history.Change{Topic: t.name, Partition: partition, Before: o.position(t.id), After: noPosition, Context: o.habit.Context(history.Habit{})}
	j, _ := t.search(partition)
	if t.offsets = slices.Delete(t.offsets, j, j+1); len(t.offsets) == 0 {
		i, _ := g.searchTopic(topic)
		g.topics = slices.Delete(g.topics, i, i+1)
	}
	return c, true
}

func (g *group) hasLoggedOffset() bool {
	for _, o := range g.all {
		if o.at >= 0 {
			return true
		}
	}
	return false
}

// all iterates over the committed offsets in their order.
func (g *group) all(yield func(*topicOffsets, *offset) bool) {
	for i := range g.topics {
		t := &g.topics[i]
		for j := range t.offsets {
			if !yield(t, &t.offsets[j]) {
				return
			}
		}
	}
}

var noPosition = history.Position{Offset: history.None, LeaderEpoch: -1}

func (o *offset) position(topicID [16]byte) history.Position {
	if o.offset == history.None && o.committed == 0 {
		return noPosition
	}
	return history.Position{Offset: o.offset, Committed: o.committed.time(), LeaderEpoch: o.leaderEpoch, Metadata: o.metadata, TopicID: topicID}
}

package lag

import (
	"cmp"
	"iter"
	"slices"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// entry holds a group's offset in one partition during a computation. Until the lags are known, shard.data stores three things
// for each group: its activity, the number of its entries, and the entries. The entries of one topic are adjacent.
type entry struct {
	topic     int64 // an index of Snapshot.topics
	partition int64
	offset    int64 // the committed offset, or Uncommitted
	committed int64 // the time of the commit, in milliseconds since 1970; 0: unknown
	role      role
	shareLag  int64 // the lag that the broker reports; only in a share group
}

// role says how to report the records after a group's offset in one partition: as lag, as records that are assigned to no member,
// as both, or as unknown. The role mostly depends on the group's members.
type role int64

const (
	// roleRead means that the records after the committed offset are reported as lag. It applies if the partition is assigned to
	// a member, if the group has no members, or if the assignment is unknown.
	roleRead role = iota
	// roleUnassigned means that the records after the offset count both as lag and as unassigned. The members subscribe to the
	// topic, but none has the partition.
	roleUnassigned
	// roleLeft means that the records count as unassigned, but not as lag. No member of the group subscribes to the topic any
	// more.
	roleLeft
	// roleRest marks one entry that stands for the rest of a subscribed topic: all partitions that have neither an offset nor a
	// member. Their records count as unassigned.
	roleRest
	// roleFailed means that the lag is unknown, because the broker has returned an error for this partition of a share group.
	roleFailed
)

// entriesOf returns a group's entries. They cover the partitions in which the group has an offset, the partitions assigned to its
// members, and the topics that the members subscribe to. entriesOf reuses the memory of spare.
func (c *computation) entriesOf(g *Scanned, of audience, spare []entry) []entry {
	if g.Unjudged != "" {
		c.setUnjudged(g.ID, of, g.Unjudged)
		return spare[:0]
	}
	entries, s := spare[:0], SubscriptionOf(g.Readers)
	var topic int64
	for i, o := range g.Offsets {
		if i == 0 || o.Topic != g.Offsets[i-1].Topic {
			topic = c.index(o.Topic, of)
		}
		p := entity.PartitionOf(o.Topic, o.Partition)
		isUsed := o.Offset >= 0 || s.isAssigned(p)
		if g.IsShare && o.Offset < 0 && !s.HasLeft(o.Topic) {
			entries = append(entries, entry{topic: topic, partition: int64(o.Partition), offset: Uncommitted, role: roleFailed})
		} else if o.Partition >= 0 && isUsed {
			entries = append(entries, entry{topic, int64(o.Partition), max(o.Offset, Uncommitted), o.Committed, s.roleOf(p), g.ShareLags[p]})
		}
	}
	if len(g.Readers) == 0 {
		return withoutIgnored(entries)
	}
	if s.LacksAssignment(len(entries) > 0) {
		c.setUnjudged(g.ID, of, lacksAssignment)
	}
	for _, p := range s.AssignedWithoutOffset(g.Offsets) {
		entries = append(entries, entry{topic: c.index(p.Topic, of), partition: int64(p.Number), offset: Uncommitted})
	}
	if s.knowsAssigned {
		for _, name := range s.Topics() {
			entries = append(entries, entry{topic: c.index(name, of), offset: Uncommitted, role: roleRest})
		}
	}
	slices.SortStableFunc(entries, func(a, b entry) int { return cmp.Compare(a.topic, b.topic) })
	return withoutIgnored(entries)
}

func withoutIgnored(entries []entry) []entry {
	return slices.DeleteFunc(entries, func(e entry) bool { return e.topic == ignoredTopic })
}

// lacksAssignment is the message for a group for which Subscription.LacksAssignment is true. It tells the user why kcoord cannot
// check the group for problems.
const lacksAssignment = "kcoord does not know which partitions its members have. " +
	"They use an unknown protocol, or kcoord's account lacks the right Describe on the group or on its topics"

func (s *Subscription) roleOf(p entity.TopicPartition) role {
	switch {
	case s.HasLeft(p.Topic):
		return roleLeft
	case s.IsUnassigned(p):
		return roleUnassigned
	}
	return roleRead
}

// setUnjudged records why kcoord cannot tell whether a group has problems, and marks the Snapshot as incomplete. It does nothing
// for an ignored group (see Rules.Of).
func (c *computation) setUnjudged(id string, of audience, reason string) {
	if of == ignoredGroups {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unjudged[id], c.HasUnknown = reason, true
}

// appendEntries appends the numbers that readEntries reads.
func (c *computation) appendEntries(v *varints, a activity, entries []entry) {
	a.appendTo(v, millis(c.Began))
	v.add(int64(len(entries)))
	for _, e := range entries {
		v.add(e.topic, e.partition, e.offset, a.committed-e.committed, int64(e.role))
		if a.isShare {
			v.add(e.shareLag)
		}
	}
}

// readEntries is the reverse of appendEntries. It reuses the memory of spare.
func (c *computation) readEntries(v varints, spare []entry) (a activity, entries []entry) {
	a.read(&v, millis(c.Began))
	entries = append(spare[:0], make([]entry, v.next())...)
	for i := range entries {
		e := &entries[i]
		v.read(&e.topic, &e.partition, &e.offset, &e.committed, (*int64)(&e.role))
		e.committed = a.committed - e.committed
		if a.isShare {
			e.shareLag = v.next()
		}
	}
	return a, entries
}

// byTopic divides the entries of a group by their topic.
func byTopic(entries []entry) iter.Seq[[]entry] {
	return func(yield func([]entry) bool) {
		for rest := entries; len(rest) > 0; {
			n := 1
			for n < len(rest) && rest[n].topic == rest[0].topic {
				n++
			}
			if !yield(rest[:n]) {
				return
			}
			rest = rest[n:]
		}
	}
}

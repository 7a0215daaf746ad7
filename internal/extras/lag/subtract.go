package lag

import (
	"bytes"
	"slices"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/extras/lag/timeline"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// subtraction computes the lags of one shard: it subtracts the offset of each entry from the end of its log.
// It handles one group at a time, and reuses its memory for the next.
type subtraction struct {
	*computation
	group        Group        // the group that is being computed
	wasLate      []lateOffset // the late partitions in the previous computation, sorted
	foundLate    int          // an index into wasLate; findLate has already returned all items before it
	isLossUnsure bool         // the group's offsets could not be read again, so no records count as lost
	hasLeftLoss  bool         // the group has lost records in a topic that it no longer subscribes to
	partitions   varints      // Topic.data of the current topic

	hasUnassigned bool // some group of the shard has unassigned records
}

// subtract computes the lags of a shard's groups, and replaces the offsets in the shard's data with them. The arguments old and
// oldTopics are from the previous snapshot.
func (c *computation) subtract(s *shard, old shard, oldTopics []string) {
	var (
		work                = subtraction{computation: c}
		g                   = &work.group
		data                = make(varints, 0, len(old.data)+len(old.data)/16)
		entries             []entry
		hasUnknown, hasLost bool
		hasRules            bool
	)
	for i, p := range s.groups {
		*g = Group{now: c.now, names: c.topics, late: g.late[:0], topics: g.topics[:0]}
		g.activity, entries = c.readEntries(s.data[p.at:], entries)
		for len(old.groups) > 0 && old.groups[0].id < p.id {
			old.groups = old.groups[1:]
		}
		var previous Group
		if len(old.groups) > 0 && old.groups[0].id == p.id {
			previous = old.group(old.groups[0], oldTopics)
		}
		work.recall(&previous)
		work.isLossUnsure = c.losses[p.id].failure != nil
		work.hasLeftLoss = false
		for some := range byTopic(entries) {
			work.addTopic(some)
		}
		if g.unknown() > 0 {
			g.addUnknown()
		}
		if !g.Rule.IsIgnored {
			hasUnknown = hasUnknown || g.unknown() > 0 || work.isLossUnsure
		}
		hasLost = hasLost || g.lost+g.maybeLost > 0
		hasRules = hasRules || g.Rule != Rule{}
		g.followLoss(&previous, work.isLossUnsure || work.hasLeftLoss)
		g.follow(&previous)
		s.groups[i].at = len(data)
		g.appendTo(&data)
	}
	s.data, s.now = bytes.Clone(data), c.now

	c.mu.Lock()
	defer c.mu.Unlock()
	c.HasUnknown, c.HasLost = c.HasUnknown || hasUnknown, c.HasLost || hasLost
	c.HasUnassigned, c.HasRules = c.HasUnassigned || work.hasUnassigned, c.HasRules || hasRules
}

// lateOffset holds a group's committed offset in a partition that was late in the previous lag computation.
type lateOffset struct {
	entity.Offset
	pace pace
}

func compareLate(a, b lateOffset) int { return compareOffsets(a.Offset, b.Offset) }

// recall fills wasLate with the partitions that were late in the previous computation. This preserves the time at which each
// offset was first committed. A new scan shows only the latest commit, and a consumer may commit the same offset again and again.
func (s *subtraction) recall(previous *Group) {
	s.wasLate, s.foundLate = s.wasLate[:0], 0
	for p := range previous.latePartitions {
		o := entity.Offset{Topic: previous.names[p.topic], Partition: int32(p.partition), Offset: p.offset, Committed: p.committed}
		s.wasLate = append(s.wasLate, lateOffset{o, p.pace})
	}
	slices.SortFunc(s.wasLate, compareLate)
}

// findLate returns the item of wasLate for a partition, or nil if it was not late. It must be called only once for each partition.
func (s *subtraction) findLate(topic string, partition int32) *lateOffset {
	rest := s.wasLate[s.foundLate:]
	if len(rest) == 0 {
		return nil
	}
	if rest[0].Partition == partition && rest[0].Topic == topic { // the calls usually come in the order of wasLate
		s.foundLate++
		return &rest[0]
	}
	if i, isFound := slices.BinarySearchFunc(rest, lateOffset{Offset: entity.Offset{Topic: topic, Partition: partition}}, compareLate); isFound {
		return &rest[i]
	}
	return nil
}

// addTopic adds the entries of one topic to the group.
func (s *subtraction) addTopic(entries []entry) {
	g, topic := &s.group, entries[0].topic
	unknownBefore := g.unknown()
	// t.uncommitted counts the partitions that contain records but have no committed offset. It starts at the number of
	// partitions with records, and the loop below subtracts those in which the group has an offset. It includes partitions that
	// are assigned to no member, because their consumer may have got stuck and left the group.
	t := Topic{uncommitted: int64(s.filled[topic])}
	s.partitions = s.partitions[:0]
	for i := range entries {
		e := &entries[i]
		if e.role == roleRest {
			t.unassigned += s.restOf(entries)
			continue
		}
		l := s.log(topic, e.partition)
		mayHaveOffset := e.offset >= 0 || e.role == roleFailed
		hasRecords := l != nil && l.End > l.Start
		if e.role == roleLeft {
			t.uncommitted = 0
		} else if mayHaveOffset && hasRecords {
			t.uncommitted--
		}
		one := s.lagOf(e, l)
		if one.partitions == 0 {
			continue
		}
		switch e.role {
		case roleLeft:
			unread := s.after(e, l, waitingAt(e.offset, &l.Range, l.line, s.now))
			t.unassigned += unread.records
			t.unassignedLost += unread.lost
		case roleUnassigned:
			t.unassigned += one.records
		}
		t.Add(one)
		g.Add(one)
		t.offsets += e.offset
		if s.HasPartitions {
			s.partitions.add(e.partition, one.records, one.age, e.offset)
		}
	}
	g.Uncommitted += int(t.uncommitted)
	g.unassigned += t.unassigned
	g.offsets += t.offsets
	s.hasLeftLoss = s.hasLeftLoss || t.unassignedLost > 0
	s.hasUnassigned = s.hasUnassigned || t.unassigned+t.unassignedLost > 0
	t.unknown, t.data = int64(g.unknown()-unknownBefore), s.partitions
	if t.partitions > 0 || t.unknown > 0 {
		t.appendTo(&g.topics, topic)
	}
}

// restOf returns the number of records in the rest of a topic: the partitions for which entries has no item. All entries belong
// to that topic.
func (s *subtraction) restOf(entries []entry) int64 {
	topic := entries[0].topic
	if len(entries) == 1 && len(s.logs[topic]) == 0 && s.lacksEnds(topic) {
		s.group.WithoutEnd++
	}
	records := s.stored[topic]
	for _, e := range entries {
		if l := s.log(topic, e.partition); l != nil && e.role != roleRest {
			records -= l.End - l.Start
		}
	}
	s.group.neverAssigned += records
	return records
}

// lagOf returns the lag of one partition. The argument l is nil if the partition's start and end offsets are unknown.
//
// If the partition's end offset or the age of its lag is unknown, lagOf raises the group's counter for that case. If the lag in
// records is unknown, the result's field partitions is 0.
func (s *subtraction) lagOf(e *entry, l *log) (one Total) {
	switch {
	case e.role == roleFailed:
		s.group.WithoutEnd++
	case l == nil:
		if s.lacksEnds(e.topic) && e.role != roleLeft {
			s.group.WithoutEnd++
		}
	case e.role == roleLeft:
		one.partitions = 1
	case e.offset >= 0:
		waiting := waitingAt(e.offset, &l.Range, l.line, s.now)
		one = s.after(e, l, waiting)
		if e.offset > l.End {
			s.group.BeyondEnd++
		} else if one.age == unknownAge && s.HasAges {
			s.group.WithoutAge++
		}
		if one.records > 0 {
			one.recordAge = s.noteWait(e, l, &one, l.waitOf(waiting, one.age, s.now))
		}
	}
	return one
}

// after returns the lag between an entry's offset and the end of its log. It ignores the entry's role.
func (s *subtraction) after(e *entry, l *log, w timeline.Waiting) Total {
	if s.group.isShare {
		return OfShare(e.offset, e.shareLag, l.Range, l.line, s.now)
	}
	t := totalOf(e.offset, &l.Range, l.line, w)
	if s.isLossUnsure {
		t.lost, t.maybeLost = 0, 0
	}
	return t
}

// noteWait updates the group's statistics with how long the records of one partition have waited. It also checks whether this is
// the group's slowest partition. It returns the partition's value for Total.recordAge.
func (s *subtraction) noteWait(e *entry, l *log, one *Total, w wait) (recordAge int64) {
	g := &s.group
	isLate := w.likely >= diagnosis.Late.Milliseconds()
	mayBeMarker := one.records == 1 && one.recordAge == 0
	mayBeLate := !isLate && !w.isBounded // the record may have arrived long before the first computation
	mayBeLateMarker := isLate && mayBeMarker
	isInDoubt := mayBeLate || mayBeLateMarker
	switch {
	case !s.HasAges:
	case one.age == unknownAge && isInDoubt:
		g.withoutWait++
	case one.age > 0 && mayBeLateMarker:
		g.unreadable++
	}
	if mayBeMarker {
		return 0
	}
	g.waited = max(g.waited, w.seen)
	if isLate {
		g.arriving += l.arrivals.perMinute(s.now)
	}
	if !s.HasAges { // kcoord then fetches no records, so it cannot recognize aborted ones, and they would make the group look stuck
		return 0
	}
	if !isLate && w.likely < g.slowest.age { // skip this partition: a Group stores details only for its late partitions and its slowest one
		return max(w.likely, 1)
	}
	if isLate && !l.hasLateGroup.Load() && g.MayHaveConsumers() && !g.Rule.IsIgnored {
		l.hasLateGroup.Store(true)
	}
	waiting := slowest{e.topic, e.partition, e.offset, w.record, one.records, max(w.likely, 1), e.committed, e.role, pace{}}
	if was := s.findLate(s.topics[e.topic], int32(e.partition)); was != nil {
		waiting.pace = was.pace
		if was.Offset.Offset == e.offset {
			waiting.committed = min(e.committed, was.Committed)
		}
	}
	waiting.pace = waiting.pace.follow(s.now, one.records)
	g.consider(waiting)
	return waiting.age
}

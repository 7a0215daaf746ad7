package consumer

import (
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/internal/assignor"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/groupmeta"
)

// write writes a record, or a tombstone if the value is nil. It panics if the record cannot be encoded. This never
// happens, because checkInfo has refused values that are too long.
func (g *Group) write(key groupmeta.Key, value groupmeta.Value) {
	rec := state.Record{Kind: state.KindOther, Group: g.id, Tombstone: value == nil, Offset: state.Offset{Committed: g.s.Now}}
	var err error
	if rec.Key, err = key.AppendTo(nil); err == nil && value != nil {
		rec.Value, err = value.AppendTo(nil, 0)
	}
	if err != nil {
		panic(fmt.Sprintf("group %q: a record that cannot be written: %v", g.id, err))
	}
	g.s.Out.Record(rec)
	g.s.Wrote = true
	g.changes++
}

func (g *Group) putEpoch(epoch int32, topicsHash int64) {
	g.meta.Epoch, g.meta.MetadataHash, g.metaWritten = epoch, topicsHash, g.s.Now
	g.write(&groupmeta.ConsumerGroupMetadataKey{Group: g.id}, &g.meta)
}

// putTargetEpoch completes a target assignment by writing its epoch and its timestamp. The timestamp is in milliseconds since
// 1970.
func (g *Group) putTargetEpoch(epoch int32, at int64) {
	g.target.AssignmentEpoch, g.target.AssignmentTimestamp = epoch, at
	g.write(&groupmeta.ConsumerGroupTargetAssignmentMetadataKey{Group: g.id}, &g.target)
	g.settled = 0
	for _, mb := range g.members {
		if mb.isSettled(epoch) {
			g.settled++
		}
	}
}

// putInfo changes a member's info. If the member is new, putInfo adds it to the group.
func (g *Group) putInfo(mb *member, next *info) {
	oldRegex := mb.regex()
	if g.members[mb.id] == mb {
		g.indexInfo(mb, -1)
		mb.info = *next
		g.indexInfo(mb, 1)
	} else {
		mb.info = *next
		g.add(mb)
		g.turnover = g.turnover.Join(mb.id)
	}
	g.write(&groupmeta.ConsumerGroupMemberMetadataKey{Group: g.id, MemberID: mb.id}, &mb.info)
	g.deleteUnused(oldRegex)
}

func (g *Group) putTarget(mb *member, target assignor.Assignment) {
	g.indexTarget(mb, -1)
	mb.target, mb.hasTarget = target, true
	g.indexTarget(mb, 1)
	g.noteRevoking(mb)
	value := groupmeta.ConsumerGroupTargetAssignmentMemberValue{UnknownTags: mb.targetTags}
	for topic, part := range holdingsOf(target).byTopic() {
		value.TopicPartitions = append(value.TopicPartitions, groupmeta.TopicPartitions{TopicID: groupmeta.UUID(topic), Partitions: part.numbers()})
	}
	g.write(&groupmeta.ConsumerGroupTargetAssignmentMemberKey{Group: g.id, MemberID: mb.id}, &value)
}

func (g *Group) putCurrent(mb *member, next current) {
	g.indexCurrent(mb, -1)
	mb.current = next
	g.indexCurrent(mb, 1)
	g.noteRevoking(mb)
	g.write(&groupmeta.ConsumerGroupCurrentMemberAssignmentKey{Group: g.id, MemberID: mb.id}, &groupmeta.ConsumerGroupCurrentMemberAssignmentValue{
		MemberEpoch: mb.epoch, PreviousMemberEpoch: mb.previous, State: int8(mb.state),
		AssignedPartitions: mb.assigned.written(), PartitionsPendingRevocation: mb.revoking.written(), UnknownTags: mb.tags,
	})
}

func (hs holdings) written() (topics []groupmeta.AssignedTopicPartitions) {
	for topic, part := range hs.byTopic() {
		epochs := make([]int32, len(part))
		for i, h := range part {
			epochs[i] = h.since
		}
		topics = append(topics, groupmeta.AssignedTopicPartitions{TopicID: groupmeta.UUID(topic), Partitions: part.numbers(), AssignmentEpochs: epochs})
	}
	return topics
}

func (g *Group) putResolved(regex string, topics []string, version int64) {
	g.indexResolved(regex, -1)
	g.resolved[regex] = topics
	g.indexResolved(regex, 1)
	g.write(&groupmeta.ConsumerGroupRegularExpressionKey{Group: g.id, RegularExpression: regex},
		&groupmeta.ConsumerGroupRegularExpressionValue{Topics: topics, Version: version, Timestamp: g.s.Now.UnixMilli()})
}

// deleteUnused deletes the stored list of topics that match a regular expression, if no member subscribes with that expression.
func (g *Group) deleteUnused(regex string) {
	if g.patterns[regex] > 0 {
		return
	}
	delete(g.regexes.attempts, regex)
	if _, has := g.resolved[regex]; has {
		g.indexResolved(regex, -1)
		delete(g.resolved, regex)
		g.write(&groupmeta.ConsumerGroupRegularExpressionKey{Group: g.id, RegularExpression: regex}, nil)
	}
}

// deleteMember deletes a member's records, in the order that Kafka expects when it reads them. The argument because is the reason
// that the group's history shows.
func (g *Group) deleteMember(mb *member, because string) {
	g.stopTimers(mb)
	g.index(mb, -1)
	delete(g.members, mb.id)
	g.turnover = g.turnover.Leave(mb.id, because)
	g.write(&groupmeta.ConsumerGroupCurrentMemberAssignmentKey{Group: g.id, MemberID: mb.id}, nil)
	g.write(&groupmeta.ConsumerGroupTargetAssignmentMemberKey{Group: g.id, MemberID: mb.id}, nil)
	g.write(&groupmeta.ConsumerGroupMemberMetadataKey{Group: g.id, MemberID: mb.id}, nil)
}

// add adds a member to the group, but writes nothing.
func (g *Group) add(mb *member) {
	g.members[mb.id] = mb
	g.index(mb, 1)
	mb.session.Of, mb.deadline.Of = Event{Group: g, member: mb}, Event{Group: g, member: mb}
}

func (g *Group) index(mb *member, by int) {
	g.indexInfo(mb, by)
	g.indexTarget(mb, by)
	g.indexCurrent(mb, by)
}

// noteRevoking sets mb.revokingSince when the member begins to have partitions that it must give up, and clears it when none are
// left.
func (g *Group) noteRevoking(mb *member) {
	switch {
	case len(mb.revoking) == 0 && !slices.ContainsFunc(mb.assigned, func(h holding) bool { return !mb.isTarget(h.partition) }):
		mb.revokingSince = time.Time{}
	case mb.revokingSince.IsZero():
		mb.revokingSince = g.s.Now
	}
}

package consumer

import (
	"cmp"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/internal/assignor"
	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/groupmeta"
)

// Types lists the types of a consumer group's records, in the order in which Kafka expects their tombstones.
var Types = []groupmeta.Type{
	groupmeta.TypeConsumerGroupCurrentMemberAssignment,
	groupmeta.TypeConsumerGroupTargetAssignmentMember,
	groupmeta.TypeConsumerGroupTargetAssignmentMetadata,
	groupmeta.TypeConsumerGroupMemberMetadata,
	groupmeta.TypeConsumerGroupRegularExpression,
	groupmeta.TypeConsumerGroupPartitionMetadata,
	groupmeta.TypeConsumerGroupMetadata,
}

// Tombstones returns the records that delete a stored consumer group. Its offsets stay.
func Tombstones(hard *state.Group) (recs []state.Record) {
	hard.Others(func(r state.Record) {
		if slices.Contains(Types, r.Type()) {
			recs = append(recs, state.Record{Kind: state.KindOther, Group: r.Group, Key: r.Key, Tombstone: true})
		}
	})
	slices.SortStableFunc(recs, func(a, b state.Record) int {
		return cmp.Compare(slices.Index(Types, a.Type()), slices.Index(Types, b.Type()))
	})
	return recs
}

// MayHaveMembers reports whether a group with these header records may have members.
func MayHaveMembers(headers []state.Record) bool {
	var meta *groupmeta.ConsumerGroupMetadataValue
	var target *groupmeta.ConsumerGroupTargetAssignmentMetadataValue
	for i := range headers {
		switch v, _, _ := groupmeta.DecodeValue(headers[i].Type(), headers[i].Value); v := v.(type) {
		case *groupmeta.ConsumerGroupMetadataValue:
			meta = v
		case *groupmeta.ConsumerGroupTargetAssignmentMetadataValue:
			target = v
		}
	}
	return meta == nil || target == nil || meta.Epoch != target.AssignmentEpoch || target.AssignmentTimestamp != 0
}

// Load returns a stored group. Its members get new sessions, and new deadlines for giving up partitions.
func Load(s *Step, hard *state.Group) *Group {
	g := newGroup(s, hard.ID())
	var members []*member
	byID := map[string]*member{}
	// The records are sorted by type, so a member's info comes before its other records.
	hard.Others(func(r state.Record) {
		key, _ := groupmeta.DecodeKey(r.Key) // the codec has checked the key and the value
		switch v, _, _ := groupmeta.DecodeValue(r.Type(), r.Value); v := v.(type) {
		case *groupmeta.ConsumerGroupMetadataValue:
			g.meta, g.metaWritten = *v, r.Offset.Committed
		case *groupmeta.ConsumerGroupTargetAssignmentMetadataValue:
			g.target = *v
		case *info:
			mb := newMember(key.(*groupmeta.ConsumerGroupMemberMetadataKey).MemberID)
			mb.loadInfo(v)
			members, byID[mb.id] = append(members, mb), mb
		case *groupmeta.ConsumerGroupTargetAssignmentMemberValue:
			if mb := byID[key.(*groupmeta.ConsumerGroupTargetAssignmentMemberKey).MemberID]; mb != nil {
				mb.loadTarget(v)
			}
		case *groupmeta.ConsumerGroupCurrentMemberAssignmentValue:
			if mb := byID[key.(*groupmeta.ConsumerGroupCurrentMemberAssignmentKey).MemberID]; mb != nil {
				mb.loadCurrent(v)
			}
		case *groupmeta.ConsumerGroupRegularExpressionValue:
			g.resolved[key.(*groupmeta.ConsumerGroupRegularExpressionKey).RegularExpression] = sortedSet(v.Topics)
			g.regexes.resolvedAt = time.UnixMilli(min(v.Timestamp, s.Now.UnixMilli()))
		}
	})
	for _, mb := range members {
		g.add(mb)
		g.noteRevoking(mb)
	}
	g.RestartTimers()
	g.expectTargets()
	g.isDowngradePending = true
	for regex := range g.resolved {
		if g.patterns[regex] == 0 {
			delete(g.resolved, regex)
		}
		g.indexResolved(regex, 1)
	}
	return g
}

func (mb *member) loadInfo(v *info) {
	mb.info = *v
	mb.info.SubscribedTopicNames = sortedSet(v.SubscribedTopicNames)
	if len(protocolsOf(v)) == 0 {
		mb.info.ClassicMemberMetadata = nil
	}
}

func (mb *member) loadTarget(v *groupmeta.ConsumerGroupTargetAssignmentMemberValue) {
	var hs holdings
	for _, t := range v.TopicPartitions {
		for _, number := range t.Partitions {
			hs = append(hs, holding{partition: partition{assignor.TopicID(t.TopicID), number}})
		}
	}
	mb.target, mb.targetTags, mb.hasTarget = hs.sorted().assignment(), v.UnknownTags, true
}

func (mb *member) loadCurrent(v *groupmeta.ConsumerGroupCurrentMemberAssignmentValue) {
	read := func(topics []groupmeta.AssignedTopicPartitions) (hs holdings) {
		for _, t := range topics {
			for i, number := range t.Partitions {
				since := max(v.MemberEpoch, 0) // records from before KIP-1251 have no assignment epochs
				if len(t.AssignmentEpochs) == len(t.Partitions) {
					since = t.AssignmentEpochs[i]
				}
				hs = append(hs, holding{partition{assignor.TopicID(t.TopicID), number}, since})
			}
		}
		return hs.sorted()
	}
	mb.current = current{
		epoch: v.MemberEpoch, previous: v.PreviousMemberEpoch, state: memberState(v.State),
		assigned: read(v.AssignedPartitions), revoking: read(v.PartitionsPendingRevocation), tags: v.UnknownTags,
	}
}

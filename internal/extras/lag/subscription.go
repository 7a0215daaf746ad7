package lag

import (
	"slices"

	"github.com/kcoord/kcoord/internal/model/entity"
)

func hasUnknownAssignment(m entity.Member) bool {
	isOpaque := m.MayReadAny && len(m.Assigned) == 0 // neither the member's topics nor its partitions are known
	return m.HasUnnamedTopics || isOpaque
}

// Subscription decides which offsets of a group count for its lag. A topic counts unless it is certain that the members no longer
// subscribe to it. A Subscription is not safe for concurrent use.
type Subscription struct {
	members       []entity.Member
	mayReadAny    bool            // some subscribed topics are unknown, so HasLeft is false for all topics
	topics        map[string]bool // whether a member reads the topic; HasLeft also caches its pattern matches here
	patterns      []string
	assigned      []entity.TopicPartition // sorted
	knowsAssigned bool                    // the group has members, and assigned lists all their partitions
}

// SubscriptionOf returns the subscription of a group with these members.
func SubscriptionOf(members []entity.Member) Subscription {
	if len(members) == 0 {
		return Subscription{mayReadAny: true}
	}
	s := Subscription{members: members, topics: map[string]bool{}}
	for _, m := range members {
		s.mayReadAny = s.mayReadAny || m.MayReadAny
		for _, topic := range m.Topics {
			s.topics[topic] = true
		}
		for _, t := range m.Assigned {
			s.topics[t.Topic] = true
			for _, n := range t.Partitions {
				s.assigned = append(s.assigned, entity.PartitionOf(t.Topic, n))
			}
		}
		if m.Pattern != "" && !slices.Contains(s.patterns, m.Pattern) {
			s.patterns = append(s.patterns, m.Pattern)
		}
	}
	if len(s.topics) == 0 { // the members are still joining, or their patterns match no topic
		s.mayReadAny = true
	}
	slices.SortFunc(s.assigned, entity.TopicPartition.Compare)
	s.assigned = slices.Compact(s.assigned) // a partition can be assigned to two members
	s.knowsAssigned = len(s.topics) > 0 && !slices.ContainsFunc(members, hasUnknownAssignment)
	return s
}

// Topics returns the sorted topics that the members are known to read.
func (s *Subscription) Topics() (topics []string) {
	for topic, isRead := range s.topics {
		if isRead && entity.IsTopicName(topic) {
			topics = append(topics, topic)
		}
	}
	slices.Sort(topics)
	return topics
}

// IsUnassigned reports whether the group has members, and it is certain that the partition is assigned to none of them.
func (s *Subscription) IsUnassigned(p entity.TopicPartition) bool {
	return s.knowsAssigned && !s.isAssigned(p)
}

func (s *Subscription) isAssigned(p entity.TopicPartition) bool {
	_, is := slices.BinarySearchFunc(s.assigned, p, entity.TopicPartition.Compare)
	return is
}

// LacksAssignment reports whether some member may be reading partitions, but kcoord does not know which ones. If the group has no
// offsets, it ignores members that do not use a consumer protocol.
func (s *Subscription) LacksAssignment(hasOffsets bool) bool {
	return slices.ContainsFunc(s.members, func(m entity.Member) bool {
		mayRead := hasOffsets || !m.IsForeign
		return mayRead && hasUnknownAssignment(m)
	})
}

// HasLeft reports whether the group has members, and it is certain that none of them subscribes to the given topic.
func (s *Subscription) HasLeft(topic string) bool {
	if s.mayReadAny {
		return false
	}
	isRead, isKnown := s.topics[topic]
	if !isKnown {
		isRead = slices.ContainsFunc(s.patterns, func(pattern string) bool { return mayMatch(pattern, topic) })
		s.topics[topic] = isRead
	}
	return !isRead
}

// AssignedWithoutOffset returns the assigned partitions that have no offset, sorted. It may also sort its argument. It leaves out
// invalid topic names and negative partition numbers, because the leader of a classic group can assign anything.
func (s *Subscription) AssignedWithoutOffset(offsets []entity.Offset) (missing []entity.TopicPartition) {
	if len(s.members) == 0 {
		return nil
	}
	slices.SortFunc(offsets, compareOffsets)
	for _, p := range s.assigned {
		_, hasOffset := slices.BinarySearchFunc(offsets, entity.Offset{Topic: p.Topic, Partition: p.Number}, compareOffsets)
		if !hasOffset && p.Number >= 0 && entity.IsTopicName(p.Topic) {
			missing = append(missing, p)
		}
	}
	return missing
}

func compareOffsets(a, b entity.Offset) int {
	return entity.PartitionOf(a.Topic, a.Partition).Compare(entity.PartitionOf(b.Topic, b.Partition))
}

package lag

import (
	"slices"

	"github.com/kcoord/kcoord/internal/entity"
)

// Member says which topics a member of a group reads.
type Member struct {
	Topics   []string // that it subscribes to by name
	Pattern  string   // the regular expression that it subscribes to, or ""
	Assigned []entity.TopicPartitions
	// MayReadAny means that its subscription is unknown.
	MayReadAny bool
}

// Subscription decides which offsets of a group count for its lag. If in doubt, a topic counts. It is not safe for
// concurrent use.
type Subscription struct {
	members    []Member
	mayReadAny bool
	topics     map[string]bool
	patterns   []string
}

// SubscriptionOf returns the subscription of a group with these members.
func SubscriptionOf(members []Member) Subscription {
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
		}
		if m.Pattern != "" && !slices.Contains(s.patterns, m.Pattern) {
			s.patterns = append(s.patterns, m.Pattern)
		}
	}
	if len(s.topics) == 0 { // the members are still joining, or their patterns match no topic
		s.mayReadAny = true
	}
	return s
}

// HasLeft reports whether the group has members, and none of them subscribes to a topic.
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

// AssignedWithoutOffset returns the assigned partitions that have no offset, sorted. It may sort offsets too. It leaves out
// impossible names and numbers, because the leader of a classic group can assign anything.
func (s *Subscription) AssignedWithoutOffset(offsets []Offset) (missing []entity.TopicPartition) {
	if len(s.members) == 0 {
		return nil
	}
	slices.SortFunc(offsets, compareOffsets)
	for _, m := range s.members {
		for _, t := range m.Assigned {
			for _, n := range t.Partitions {
				_, hasOffset := slices.BinarySearchFunc(offsets, Offset{Topic: t.Topic, Partition: n}, compareOffsets)
				if !hasOffset && n >= 0 && entity.IsTopicName(t.Topic) {
					missing = append(missing, entity.PartitionOf(t.Topic, n))
				}
			}
		}
	}
	slices.SortFunc(missing, entity.TopicPartition.Compare)
	return slices.Compact(missing) // two members can have a partition
}

func compareOffsets(a, b Offset) int {
	return entity.PartitionOf(a.Topic, a.Partition).Compare(entity.PartitionOf(b.Topic, b.Partition))
}

// Counted turns a group's committed offsets into Scanned.Offsets. It drops negative offsets, and inserts the values
// Unsubscribed and Uncommitted. It reuses the memory of offsets.
func Counted(offsets []Offset, members []Member) []Offset {
	offsets = slices.DeleteFunc(offsets, func(o Offset) bool { return o.Offset < 0 })
	s := SubscriptionOf(members)
	for i, o := range offsets {
		if s.HasLeft(o.Topic) {
			offsets[i].Offset = Unsubscribed
		}
	}
	missing := s.AssignedWithoutOffset(offsets)
	for _, p := range missing {
		offsets = append(offsets, Offset{Topic: p.Topic, Partition: p.Number, Offset: Uncommitted})
	}
	if len(missing) > 0 { // the offsets of a topic must be adjacent
		slices.SortFunc(offsets, compareOffsets)
	}
	return offsets
}

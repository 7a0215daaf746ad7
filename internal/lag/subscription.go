package lag

import (
	"cmp"
	"slices"

	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/topicregex"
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
	patterns   map[string]*topicregex.Regex // nil until a topic needs it
}

// SubscriptionOf returns the subscription of a group with these members.
func SubscriptionOf(members []Member) Subscription {
	if len(members) == 0 {
		return Subscription{mayReadAny: true}
	}
	s := Subscription{members: members, topics: map[string]bool{}, patterns: map[string]*topicregex.Regex{}}
	for _, m := range members {
		s.mayReadAny = s.mayReadAny || m.MayReadAny
		for _, topic := range m.Topics {
			s.topics[topic] = true
		}
		for _, t := range m.Assigned {
			s.topics[t.Topic] = true
		}
		if m.Pattern != "" {
			s.patterns[m.Pattern] = nil
		}
	}
	if len(s.topics)+len(s.patterns) == 0 { // the members are still joining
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
		isRead = s.mayMatch(topic)
		s.topics[topic] = isRead
	}
	return !isRead
}

func (s *Subscription) mayMatch(topic string) bool {
	for pattern, regex := range s.patterns {
		if regex == nil {
			var err error
			if regex, err = topicregex.Compile(pattern); err != nil { // a broker may accept more than kcoord does
				return true
			}
			s.patterns[pattern] = regex
		}
		if regex.Match(topic) {
			return true
		}
	}
	return false
}

// AssignedWithoutOffset returns the sorted partitions that have a member, but none of the offsets. It leaves out impossible
// names and numbers, because the leader of a classic group can assign anything.
func (s *Subscription) AssignedWithoutOffset(offsets []Offset) (missing []entity.TopicPartition) {
	if len(s.members) == 0 {
		return nil
	}
	seen := make(map[entity.TopicPartition]bool, len(offsets))
	for _, o := range offsets {
		seen[entity.PartitionOf(o.Topic, o.Partition)] = true
	}
	for _, m := range s.members {
		for _, t := range m.Assigned {
			for _, n := range t.Partitions {
				if p := entity.PartitionOf(t.Topic, n); n >= 0 && !seen[p] && entity.IsTopicName(t.Topic) {
					seen[p] = true
					missing = append(missing, p)
				}
			}
		}
	}
	slices.SortFunc(missing, entity.TopicPartition.Compare)
	return missing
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
		slices.SortStableFunc(offsets, func(a, b Offset) int { return cmp.Compare(a.Topic, b.Topic) })
	}
	return offsets
}

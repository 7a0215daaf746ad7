package admin

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/cluster"
)

// subscription tells which topics a group has left. It errs towards reading, because a topic that is left has no lag.
type subscription struct {
	topics  map[string]bool                          // nil: any topic may be read
	classic []kmsg.DescribeGroupsResponseGroupMember // their subscriptions are added only if a topic is missing
}

// subscriptionOf returns the topics of a group's members. The argument classic has the members of a classic group.
func subscriptionOf(d *adminpb.DescribedGroup, classic []kmsg.DescribeGroupsResponseGroupMember) *subscription {
	s := &subscription{}
	if d.ProtocolType != "consumer" {
		return s
	}
	topics, hasMatch := map[string]bool{}, map[string]bool{} // the latter by regular expression
	for _, m := range d.Members {
		names, regex := m.Consumer.GetSubscribedTopics(), m.Consumer.GetSubscribedRegex()
		for _, name := range names {
			topics[name] = true
		}
		isMatch := false
		for _, t := range slices.Concat(m.Assignment, m.Consumer.GetTargetAssignment()) {
			topics[t.Topic], isMatch = true, isMatch || regex != "" && !slices.Contains(names, t.Topic)
		}
		if regex != "" {
			hasMatch[regex] = hasMatch[regex] || isMatch
		}
	}
	for _, has := range hasMatch {
		if !has { // the expression may not be resolved yet
			return s
		}
	}
	if len(topics) == 0 {
		return s
	}
	// A classic group shows no subscriptions during a rebalance, so its last assignment stands for them.
	s.topics = topics
	if d.State == "Stable" && d.AssignmentEpoch == nil {
		s.classic = classic
	}
	return s
}

// subscriptionAtBroker is like subscriptionOf, for a group of the broker.
func subscriptionAtBroker(d *adminpb.DescribedGroup, from cluster.Description) *subscription {
	if g, isClassic := from.Group.(*kmsg.DescribeGroupsResponseGroup); isClassic {
		return subscriptionOf(d, g.Members)
	}
	return subscriptionOf(d, nil)
}

// hasLeft reports whether the group has members, and none of them subscribes to a topic.
func (s *subscription) hasLeft(topic string) bool {
	for ; s.topics != nil && !s.topics[topic] && len(s.classic) > 0; s.classic = s.classic[1:] {
		var m kmsg.ConsumerMemberMetadata
		if m.ReadFrom(s.classic[0].ProtocolMetadata) != nil {
			s.topics = nil
			break
		}
		for _, name := range m.Topics {
			s.topics[name] = true
		}
	}
	return s.topics != nil && !s.topics[topic]
}

// mark marks the offsets in topics that the group has left.
func (s *subscription) mark(offsets []*adminpb.PartitionOffset) {
	for _, o := range offsets {
		if s.hasLeft(o.Topic) {
			o.Unsubscribed = new(true)
		}
	}
}

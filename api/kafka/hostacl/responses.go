package hostacl

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shown has the APIs whose responses can name resources that the request does not. A client sees such a resource only if it has
// the right.
var shown = map[kmsg.Key][]need{
	kmsg.ListGroups:                {on(group, describe).or(describe)},
	kmsg.ListTransactions:          {on(txn, describe)},
	kmsg.DescribeTransactions:      {on(topic, describe)},
	kmsg.OffsetFetch:               {on(topic, describe)},
	kmsg.DescribeShareGroupOffsets: {on(topic, describe)},
	kmsg.ConsumerGroupHeartbeat:    {on(topic, describe)},
	kmsg.ConsumerGroupDescribe:     {on(topic, describe)},
	kmsg.ShareGroupDescribe:        {on(topic, describe)},
	kmsg.StreamsGroupDescribe:      {on(topic, describe)},
}

// Filters reports whether the responses of an API must pass through Filter.
func (l *Limits) Filters(key kmsg.Key) bool { return l != nil && l.concerns(shown[key]) != nil }

// Filter removes from a response what Kafka would not show at the client's address. After an error, the client must not get the
// response.
func (l *Limits) Filter(resp kmsg.Response, topicNames TopicNames) error {
	f := &filter{limits: l, needs: shown[kmsg.Key(resp.Key())]}
	if ids := unnamedTopics(resp); ids != nil {
		var err error
		if f.topicNames, err = topicNames(ids); err != nil {
			return err
		}
	}
	switch r := resp.(type) {
	case *kmsg.ListGroupsResponse:
		r.Groups = without(r.Groups, func(g kmsg.ListGroupsResponseGroup) bool { return f.hides(g.Group) })
	case *kmsg.ListTransactionsResponse:
		r.TransactionStates = without(r.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool { return f.hides(t.TransactionalID) })
	case *kmsg.DescribeTransactionsResponse:
		for i := range r.TransactionStates {
			s := &r.TransactionStates[i]
			s.Topics = without(s.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool { return f.hides(t.Topic) })
		}
	case *kmsg.OffsetFetchResponse:
		r.Topics = without(r.Topics, func(t kmsg.OffsetFetchResponseTopic) bool { return f.hides(t.Topic) })
		for i := range r.Groups {
			g := &r.Groups[i]
			g.Topics = without(g.Topics, func(t kmsg.OffsetFetchResponseGroupTopic) bool { return f.hidesTopic(t.Topic, t.TopicID) })
		}
	case *kmsg.DescribeShareGroupOffsetsResponse:
		for i := range r.Groups {
			g := &r.Groups[i]
			g.Topics = without(g.Topics, func(t kmsg.DescribeShareGroupOffsetsResponseGroupTopic) bool { return f.hides(t.Topic) })
		}
	case *kmsg.ConsumerGroupHeartbeatResponse: // a broker resolves regular expressions for kcoord's address
		if r.Assignment != nil {
			r.Assignment = new(*r.Assignment)
			r.Assignment.Topics = without(r.Assignment.Topics, func(t kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic) bool { return f.hidesTopic("", t.TopicID) })
		}
	case *kmsg.ConsumerGroupDescribeResponse:
		f.consumerGroups(r.Groups)
	case *kmsg.ShareGroupDescribeResponse:
		f.shareGroups(r.Groups)
	case *kmsg.StreamsGroupDescribeResponse:
		f.streamsGroups(r.Groups)
	}
	return nil
}

// unnamedTopics returns the ids of the topics that a response shows without a name. It may return an id several times.
func unnamedTopics(resp kmsg.Response) (ids [][16]byte) {
	switch r := resp.(type) {
	case *kmsg.OffsetFetchResponse:
		for _, g := range r.Groups {
			for _, t := range g.Topics {
				if t.Topic == "" {
					ids = append(ids, t.TopicID)
				}
			}
		}
	case *kmsg.ConsumerGroupHeartbeatResponse:
		if r.Assignment != nil {
			for _, t := range r.Assignment.Topics {
				ids = append(ids, t.TopicID)
			}
		}
	}
	return ids
}

// FilterProbe makes the broker's response to the test request for access.TopicDescribe deny the topics that are hidden at the
// client's address. So the coordinator resolves a regular expression without them.
func (l *Limits) FilterProbe(resp *kmsg.ListOffsetsResponse) {
	for _, t := range resp.Topics {
		if l.Denies(topic, describe, t.Topic) {
			for i := range t.Partitions {
				t.Partitions[i].ErrorCode = kerr.TopicAuthorizationFailed.Code
			}
		}
	}
}

// without is like slices.DeleteFunc, but leaves items unchanged, because the coordinator may still use them.
func without[T any](items []T, isHidden func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(items), isHidden)
}

// filter decides about the names in one response.
type filter struct {
	limits     *Limits
	needs      []need
	topicNames map[[16]byte]string // the result of TopicNames for unnamedTopics
}

func (f *filter) hides(name string) bool {
	return slices.ContainsFunc(f.needs, func(n need) bool { return f.limits.onName(n, name) != nil })
}

// hidesTopic is like hides, but uses the id if the name is empty.
func (f *filter) hidesTopic(name string, id [16]byte) bool {
	if name != "" {
		return f.hides(name)
	}
	name, exists := f.topicNames[id]
	return exists && (name == "" || f.hides(name))
}

// Kafka does not describe a group that has a hidden topic. These are its messages.
const (
	hiddenAssignment = "The group has described topic(s) that the client is not authorized to describe."
	hiddenTopology   = "The described group uses topics that the client is not authorized to describe."
)

func (f *filter) consumerGroups(groups []kmsg.ConsumerGroupDescribeResponseGroup) {
	for i, g := range groups {
		if slices.ContainsFunc(g.Members, func(m kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
			return slices.ContainsFunc(slices.Concat(m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions), func(t kmsg.AssignmentTopicPartition) bool { return f.hides(t.Topic) })
		}) {
			groups[i] = kmsg.NewConsumerGroupDescribeResponseGroup()
			groups[i].Group, groups[i].ErrorCode, groups[i].ErrorMessage = g.Group, kerr.TopicAuthorizationFailed.Code, new(hiddenAssignment)
		}
	}
}

func (f *filter) shareGroups(groups []kmsg.ShareGroupDescribeResponseGroup) {
	for i, g := range groups {
		if slices.ContainsFunc(g.Members, func(m kmsg.ShareGroupDescribeResponseGroupMember) bool {
			return slices.ContainsFunc(m.Assignment.TopicPartitions, func(t kmsg.ShareGroupDescribeResponseGroupMemberAssignmentTopicPartition) bool {
				return f.hides(t.Topic)
			})
		}) {
			groups[i] = kmsg.NewShareGroupDescribeResponseGroup()
			groups[i].GroupID, groups[i].ErrorCode, groups[i].ErrorMessage = g.GroupID, kerr.TopicAuthorizationFailed.Code, new(hiddenAssignment)
		}
	}
}

func (f *filter) streamsGroups(groups []kmsg.StreamsGroupDescribeResponseGroup) {
	for i, g := range groups {
		if g.Topology != nil && slices.ContainsFunc(g.Topology.Subtopologies, func(s kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology) bool {
			return slices.ContainsFunc(appendNames(slices.Concat(s.SourceTopics, s.RepartitionSinkTopics), s.StateChangelogTopics, s.RepartitionSourceTopics), f.hides)
		}) {
			groups[i] = kmsg.NewStreamsGroupDescribeResponseGroup()
			groups[i].Group, groups[i].ErrorCode, groups[i].ErrorMessage = g.Group, kerr.TopicAuthorizationFailed.Code, new(hiddenTopology)
		}
	}
}

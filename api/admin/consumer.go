package admin

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/group"
)

// classicMember is the type that ConsumerGroupDescribe reports for a member that uses the classic protocol.
const classicMember = 0

// consumerMembers converts the members of a consumer group to their protobuf messages.
func consumerMembers(g *group.ConsumerObserved) []*adminpb.Member {
	revoking := map[string]group.Revoking{}
	for _, r := range g.Revoking {
		revoking[r.Member] = r
	}
	var members []*adminpb.Member
	for _, m := range g.Members {
		c := &adminpb.ConsumerMember{
			Epoch: m.MemberEpoch, Classic: m.MemberType == classicMember, RackId: orEmpty(m.RackID),
			SubscribedTopics: m.SubscribedTopics, SubscribedRegex: orEmpty(m.SubscribedTopicRegex),
			TargetAssignment: byTopicName(m.TargetAssignment.TopicPartitions),
		}
		r, isRevoking := revoking[m.MemberID]
		if isRevoking {
			c.Revocation = &adminpb.Revocation{Partitions: byTopicName(r.Partitions), SinceMs: r.Since.UnixMilli(), DeadlineMs: millis(r.Deadline)}
		}
		members = append(members, &adminpb.Member{
			MemberId: m.MemberID, InstanceId: orEmpty(m.InstanceID), ClientId: m.ClientID, ClientHost: m.ClientHost,
			Assignment: byTopicName(slices.Concat(m.Assignment.TopicPartitions, r.Partitions)), Consumer: c,
		})
	}
	return members
}

// byTopicName returns partitions sorted and without duplicates. It leaves out topics whose name is not known, such as
// deleted ones.
func byTopicName(assignment []kmsg.AssignmentTopicPartition) []*adminpb.TopicPartitions {
	partitions := map[string][]int32{}
	for _, t := range assignment {
		if t.Topic != "" && len(t.Partitions) > 0 {
			partitions[t.Topic] = append(partitions[t.Topic], t.Partitions...)
		}
	}
	var topics []*adminpb.TopicPartitions
	for _, name := range slices.Sorted(maps.Keys(partitions)) {
		slices.Sort(partitions[name])
		topics = append(topics, &adminpb.TopicPartitions{Topic: name, Partitions: slices.Compact(partitions[name])})
	}
	return topics
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

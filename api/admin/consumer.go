package admin

import (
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
			TargetAssignment: topicPartitions(m.TargetAssignment.TopicPartitions),
		}
		if r, isRevoking := revoking[m.MemberID]; isRevoking {
			c.Revocation = &adminpb.Revocation{Partitions: topicPartitions(r.Partitions), SinceMs: r.Since.UnixMilli(), DeadlineMs: millis(r.Deadline)}
		}
		members = append(members, &adminpb.Member{
			MemberId: m.MemberID, InstanceId: orEmpty(m.InstanceID), ClientId: m.ClientID, ClientHost: m.ClientHost,
			Assignment: topicPartitions(m.Assignment.TopicPartitions), Consumer: c,
		})
	}
	return members
}

func topicPartitions(assignment []kmsg.AssignmentTopicPartition) (topics []*adminpb.TopicPartitions) {
	for _, t := range assignment {
		topics = append(topics, &adminpb.TopicPartitions{Topic: t.Topic, Partitions: t.Partitions})
	}
	return topics
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

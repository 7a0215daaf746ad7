package cluster

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Membership has the parts of a description that all types of groups share.
type Membership struct {
	State, ProtocolType, Protocol string
	Generation                    int32 // the group epoch; -1 for a classic group, whose generation Kafka does not report
	Members                       []Member
}

// Member is a member of a group of any type.
type Member struct {
	ID, InstanceID, ClientID, Host string
	Reads                          entity.Member
	RawAssignment                  []byte // in the format of the classic protocol
}

// Readers returns the field Reads of each member.
func (g *Membership) Readers() []entity.Member {
	readers := make([]entity.Member, len(g.Members))
	for i, m := range g.Members {
		readers[i] = m.Reads
	}
	return readers
}

// Membership returns the state and the members of a group.
func (d Description) Membership() Membership {
	switch g := d.Group.(type) {
	case *kmsg.DescribeGroupsResponseGroup:
		return classicMembership(g)
	case *kmsg.ConsumerGroupDescribeResponseGroup:
		return consumerMembership(g)
	case *kmsg.StreamsGroupDescribeResponseGroup:
		return streamsMembership(g)
	case *kmsg.ShareGroupDescribeResponseGroup:
		return shareMembership(g)
	}
	return Membership{}
}

func classicMembership(from *kmsg.DescribeGroupsResponseGroup) Membership {
	g := Membership{State: from.State, ProtocolType: from.ProtocolType, Protocol: from.Protocol, Generation: -1}
	for _, m := range from.Members {
		member := ClassicMember(m)
		member.Reads = ClassicReader(from.ProtocolType, m.ProtocolMetadata, m.MemberAssignment)
		if from.ProtocolType == consumerProtocol && from.State != "Stable" {
			member.Reads.MayReadAny = false // the broker hides subscriptions during a rebalance, so rely on the member's last assignment
		}
		g.Members = append(g.Members, member)
	}
	return g
}

// ClassicMember converts a member of a classic group, without the field Reads.
func ClassicMember(m kmsg.DescribeGroupsResponseGroupMember) Member {
	return Member{ID: m.MemberID, InstanceID: textOf(m.InstanceID), ClientID: m.ClientID, Host: m.ClientHost, RawAssignment: m.MemberAssignment}
}

const consumerProtocol = "consumer"

// ClassicReader decodes the subscription and the assignment of a member of a classic group. Only the protocol of Kafka's
// consumers has a known format.
func ClassicReader(protocolType string, subscription, assignment []byte) entity.Member {
	reads := entity.Member{MayReadAny: true, IsForeign: protocolType != consumerProtocol}
	if reads.IsForeign {
		return reads
	}
	var subscribed kmsg.ConsumerMemberMetadata
	if subscribed.ReadFrom(subscription) == nil {
		reads.Topics, reads.MayReadAny = subscribed.Topics, false
	}
	var assigned kmsg.ConsumerMemberAssignment
	if assigned.ReadFrom(assignment) == nil {
		for _, t := range assigned.Topics {
			reads.Assigned = append(reads.Assigned, entity.TopicPartitions{Topic: t.Topic, Partitions: t.Partitions})
		}
	} else if len(assignment) > 0 {
		reads.MayReadAny = true
	}
	return reads
}

func consumerMembership(from *kmsg.ConsumerGroupDescribeResponseGroup) Membership {
	g := Membership{State: from.State, ProtocolType: consumerProtocol, Protocol: from.AssignorName, Generation: from.Epoch}
	for _, m := range from.Members {
		reads := entity.Member{Topics: m.SubscribedTopics, Pattern: textOf(m.SubscribedTopicRegex)}
		for _, t := range m.Assignment.TopicPartitions {
			reads.Assigned = append(reads.Assigned, entity.TopicPartitions{Topic: t.Topic, Partitions: t.Partitions})
		}
		g.Members = append(g.Members, Member{m.MemberID, textOf(m.InstanceID), m.ClientID, m.ClientHost, reads, nil})
	}
	return g
}

// streamsMembership converts the description of a streams group. It treats each member as a subscriber of all source topics of
// the topology. A task reads one partition of each source topic of its subtopology.
func streamsMembership(from *kmsg.StreamsGroupDescribeResponseGroup) Membership {
	g := Membership{State: from.State, ProtocolType: "streams", Generation: from.Epoch}
	var all []string
	sources := map[string][]string{} // by subtopology
	if from.Topology != nil {
		for _, s := range from.Topology.Subtopologies {
			topics := slices.Clone(s.SourceTopics)
			for _, t := range s.RepartitionSourceTopics {
				topics = append(topics, t.Topic)
			}
			sources[s.SubtopologyID] = topics
			all = append(all, topics...)
		}
	}
	for _, m := range from.Members {
		reads := entity.Member{Topics: all, MayReadAny: len(all) == 0}
		for _, tasks := range m.Assignment.ActiveTasks {
			for _, topic := range sources[tasks.SubtopologyID] {
				reads.Assigned = append(reads.Assigned, entity.TopicPartitions{Topic: topic, Partitions: tasks.Partitions})
			}
		}
		g.Members = append(g.Members, Member{m.MemberID, textOf(m.InstanceID), m.ClientID, m.ClientHost, reads, nil})
	}
	return g
}

func shareMembership(from *kmsg.ShareGroupDescribeResponseGroup) Membership {
	g := Membership{State: from.GroupState, ProtocolType: "share", Protocol: from.Assignor, Generation: from.GroupEpoch}
	for _, m := range from.Members {
		reads := entity.Member{Topics: m.SubscribedTopicNames}
		for _, t := range m.Assignment.TopicPartitions {
			reads.Assigned = append(reads.Assigned, entity.TopicPartitions{Topic: t.Topic, Partitions: t.Partitions})
		}
		g.Members = append(g.Members, Member{ID: m.MemberID, ClientID: m.ClientID, Host: m.ClientHost, Reads: reads})
	}
	return g
}

func textOf(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

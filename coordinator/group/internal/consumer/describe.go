package consumer

import (
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/groupmeta"
)

// Observed describes a consumer group for operators.
type Observed struct {
	*kmsg.ConsumerGroupDescribeResponseGroup // members are sorted by id
	// Revoking lists the members that hold up the rebalance, sorted by id.
	Revoking []Revoking
}

// Revoking is a member that must give up partitions, and has not confirmed that yet.
type Revoking struct {
	Member     string
	Partitions []kmsg.AssignmentTopicPartition
	Since      time.Time // when the target assignment took the partitions away, or when the group was loaded
	Deadline   time.Time // when the member will be fenced; zero if it has not been told yet
}

// The values of MemberType in a description.
const classicMember, consumerMember = 0, 1

// Describe returns the response to ConsumerGroupDescribe. It fails while the names of the members' topics are not known.
func (g *Group) Describe() (*kmsg.ConsumerGroupDescribeResponseGroup, *Failure) {
	cat := g.s.Catalog()
	if cat == nil && g.owners.total > 0 {
		return nil, topicsUnknown()
	}
	return g.describe(cat, g.sorted()), nil
}

func topicsUnknown() *Failure {
	return fail(coordinatorLoadInProgress, "The coordinator does not know the cluster's topics yet.")
}

func (g *Group) describe(cat *Catalog, members []*member) *kmsg.ConsumerGroupDescribeResponseGroup {
	resp := kmsg.NewConsumerGroupDescribeResponseGroup()
	resp.Group, resp.State, resp.AssignorName = g.id, g.State(), g.assignorName()
	resp.Epoch, resp.AssignmentEpoch = g.meta.Epoch, g.target.AssignmentEpoch
	resp.Members = make([]kmsg.ConsumerGroupDescribeResponseGroupMember, len(members))
	for i, mb := range members {
		in := &mb.info
		resp.Members[i] = kmsg.ConsumerGroupDescribeResponseGroupMember{
			MemberID: mb.id, InstanceID: in.InstanceID.Ptr(), RackID: in.RackID.Ptr(), MemberEpoch: mb.epoch,
			ClientID: in.ClientID, ClientHost: in.ClientHost, MemberType: consumerMember,
			SubscribedTopics: slices.Clone(in.SubscribedTopicNames), SubscribedTopicRegex: in.SubscribedTopicRegex.Ptr(),
			Assignment:       kmsg.Assignment{TopicPartitions: mb.held().named(cat)},
			TargetAssignment: kmsg.Assignment{TopicPartitions: holdingsOf(mb.target).named(cat)},
		}
		if mb.isClassic() {
			resp.Members[i].MemberType = classicMember
		}
	}
	return &resp
}

// Observe describes the group for operators in two formats: as a consumer group, and as DescribeGroups shows a classic group.
func (g *Group) Observe() (*Observed, *kmsg.DescribeGroupsResponseGroup) {
	cat, members := g.s.Catalog(), g.sorted()
	o, classic := &Observed{ConsumerGroupDescribeResponseGroup: g.describe(cat, members)}, kmsg.NewDescribeGroupsResponseGroup()
	classic.Group, classic.State, classic.ProtocolType, classic.Protocol = g.id, o.State, kind.ConsumerProtocol, o.AssignorName
	for i, mb := range members {
		d := &o.Members[i]
		subscription := kmsg.ConsumerMemberMetadata{Topics: sortedSet(slices.Concat(d.SubscribedTopics, g.resolved[mb.regex()]))}
		classic.Members = append(classic.Members, kmsg.DescribeGroupsResponseGroupMember{
			MemberID: mb.id, InstanceID: d.InstanceID, ClientID: d.ClientID, ClientHost: d.ClientHost,
			ProtocolMetadata: subscription.AppendTo(nil), MemberAssignment: encodeAssignment(d.Assignment.TopicPartitions, 0),
		})
		if mb.revokingSince.IsZero() {
			continue
		}
		_, lost := mb.held().split(func(p partition) bool { return mb.isTarget(p) && !mb.revoking.has(p) })
		r := Revoking{Member: mb.id, Partitions: lost.named(cat), Since: mb.revokingSince}
		if mb.deadline.Set() {
			r.Deadline = mb.deadline.When()
		}
		o.Revoking = append(o.Revoking, r)
	}
	return o, &classic
}

// RevokingSince returns when the oldest pending revocation began, or the zero time if there is none.
func (g *Group) RevokingSince() (oldest time.Time) {
	if g.State() == stable {
		return oldest
	}
	for _, mb := range g.members {
		if at := mb.revokingSince; !at.IsZero() && (oldest.IsZero() || at.Before(oldest)) {
			oldest = at
		}
	}
	return oldest
}

// held returns all partitions that the member may still own: the assigned ones, and those that it is giving up.
func (mb *member) held() holdings { return slices.Concat(mb.assigned, mb.revoking).sorted() }

// named returns the partitions sorted by the names of their topics, and omits deleted topics. While the topics are not
// known, their ids serve as names.
func (hs holdings) named(cat *Catalog) (topics []kmsg.AssignmentTopicPartition) {
	for id, part := range hs.byTopic() {
		t, exists := cat.ByID(id)
		if cat == nil {
			t.Name, exists = groupmeta.UUID(id).String(), true
		}
		if exists {
			topics = append(topics, kmsg.AssignmentTopicPartition{TopicID: id, Topic: t.Name, Partitions: part.numbers()})
		}
	}
	slices.SortFunc(topics, func(a, b kmsg.AssignmentTopicPartition) int { return strings.Compare(a.Topic, b.Topic) })
	return topics
}

package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
)

// describeAtBroker asks the broker for one of its own groups. A failure becomes the error of the description.
func describeAtBroker(ctx context.Context, b cluster.Brokers, id string, withOffsets bool) *adminpb.DescribedGroup {
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	found, err := cluster.DescribeGroup(ctx, b, id)
	d := brokerDescription(found)
	if err == nil && withOffsets && found.Type != "share" { // share groups do not commit offsets
		d.Offsets, err = offsetsAtBroker(ctx, b, id)
		d.Uncommitted = uncommitted(d.Members, d.Offsets)
		subscriptionAtBroker(d, found).mark(d.Offsets)
	}
	if err == nil {
		d.Group, d.AtBroker = id, true
		return d
	}
	if errors.Is(err, kerr.GroupIDNotFound) {
		return undescribed(id, kerr.GroupIDNotFound)
	}
	d = undescribed(id, kerr.CoordinatorNotAvailable)
	if e, is := errors.AsType[*kerr.Error](err); is {
		d.ErrorCode = int32(e.Code)
	}
	d.AtBroker, d.State, d.Error = true, "Unknown", errorText(brokerError(err))
	return d
}

func undescribed(id string, e *kerr.Error) *adminpb.DescribedGroup {
	return &adminpb.DescribedGroup{Group: id, ErrorCode: int32(e.Code), Error: e.Message, State: "Dead", Generation: -1}
}

// brokerDescription converts the state and the members of a group.
func brokerDescription(from cluster.Description) *adminpb.DescribedGroup {
	d := &adminpb.DescribedGroup{Type: from.Type, ProtocolType: from.Type}
	switch g := from.Group.(type) {
	case *kmsg.DescribeGroupsResponseGroup: // Kafka does not report the generation
		d.State, d.ProtocolType, d.Protocol, d.Generation = g.State, g.ProtocolType, g.Protocol, -1
		for _, m := range g.Members {
			d.Members = append(d.Members, member(m, g.ProtocolType == "consumer"))
		}
	case *kmsg.ConsumerGroupDescribeResponseGroup:
		d.State, d.Protocol, d.Generation, d.AssignmentEpoch = g.State, g.AssignorName, g.Epoch, &g.AssignmentEpoch
		d.Members = consumerMembers(&group.ConsumerObserved{ConsumerGroupDescribeResponseGroup: g})
	case *kmsg.StreamsGroupDescribeResponseGroup:
		d.State, d.Generation = g.State, g.Epoch
		for _, m := range g.Members {
			d.Members = append(d.Members, &adminpb.Member{
				MemberId: m.MemberID, InstanceId: orEmpty(m.InstanceID), ClientId: m.ClientID, ClientHost: m.ClientHost,
				Assignment: sourcePartitions(g.Topology, m.Assignment.ActiveTasks),
			})
		}
	case *kmsg.ShareGroupDescribeResponseGroup:
		d.State, d.Protocol, d.Generation = g.GroupState, g.Assignor, g.GroupEpoch
		for _, m := range g.Members {
			out := &adminpb.Member{MemberId: m.MemberID, ClientId: m.ClientID, ClientHost: m.ClientHost}
			for _, t := range m.Assignment.TopicPartitions {
				out.Assignment = append(out.Assignment, &adminpb.TopicPartitions{Topic: t.Topic, Partitions: t.Partitions})
			}
			d.Members = append(d.Members, out)
		}
	}
	slices.SortFunc(d.Members, func(a, b *adminpb.Member) int { return cmp.Compare(a.MemberId, b.MemberId) })
	return d
}

// sourcePartitions returns the partitions that the tasks of a streams group read.
func sourcePartitions(topology *kmsg.StreamsGroupDescribeResponseGroupTopology, tasks []kmsg.TaskIDs) (topics []*adminpb.TopicPartitions) {
	if topology == nil {
		return nil
	}
	for _, s := range topology.Subtopologies {
		i := slices.IndexFunc(tasks, func(t kmsg.TaskIDs) bool { return t.SubtopologyID == s.SubtopologyID })
		if i < 0 {
			continue
		}
		for _, topic := range s.SourceTopics {
			topics = append(topics, &adminpb.TopicPartitions{Topic: topic, Partitions: tasks[i].Partitions})
		}
		for _, t := range s.RepartitionSourceTopics {
			topics = append(topics, &adminpb.TopicPartitions{Topic: t.Topic, Partitions: tasks[i].Partitions})
		}
	}
	return topics
}

// offsetsAtBroker returns the sorted offsets of a group of the broker, without log ranges and lags.
func offsetsAtBroker(ctx context.Context, b cluster.Brokers, id string) ([]*adminpb.PartitionOffset, error) {
	g := &cluster.Group{ListGroupsResponseGroup: kmsg.ListGroupsResponseGroup{Group: id}}
	if err := cluster.AddOffsets(ctx, b, []*cluster.Group{g}); err != nil {
		return nil, err
	}
	offsets := brokerOffsets(g)
	slices.SortFunc(offsets, func(a, b *adminpb.PartitionOffset) int {
		return entity.PartitionOf(a.Topic, a.Partition).Compare(entity.PartitionOf(b.Topic, b.Partition))
	})
	return offsets, nil
}

// brokerOffsets converts the committed offsets of a group of the broker.
func brokerOffsets(g *cluster.Group) (offsets []*adminpb.PartitionOffset) {
	for _, o := range g.Offsets {
		if o.Offset >= 0 {
			offsets = append(offsets, &adminpb.PartitionOffset{
				Topic: o.Topic, Partition: o.Partition, Offset: o.Offset, LeaderEpoch: o.LeaderEpoch, Metadata: validText(o.Metadata),
			})
		}
	}
	return offsets
}

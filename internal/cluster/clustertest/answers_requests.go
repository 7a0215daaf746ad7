package clustertest

import (
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

func describeClassic(version int16, id string) kmsg.Request {
	return &kmsg.DescribeGroupsRequest{Version: version, Groups: []string{id}}
}

func describeConsumer(id string) kmsg.Request {
	return &kmsg.ConsumerGroupDescribeRequest{Version: 1, Groups: []string{id}}
}

func describeStreams(id string) kmsg.Request {
	return &kmsg.StreamsGroupDescribeRequest{Groups: []string{id}}
}

func describeShare(id string) kmsg.Request {
	return &kmsg.ShareGroupDescribeRequest{Version: 1, GroupIDs: []string{id}}
}

// fetchOffsets asks for partition 0 of some topics. Without topics, it asks for all offsets.
func fetchOffsets(version int16, id string, topics ...string) *kmsg.OffsetFetchRequest {
	req := &kmsg.OffsetFetchRequest{Version: version, Group: id, Groups: []kmsg.OffsetFetchRequestGroup{{Group: id, MemberEpoch: -1}}}
	for _, topic := range topics {
		req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: topic, Partitions: []int32{0}})
		req.Groups[0].Topics = append(req.Groups[0].Topics, kmsg.OffsetFetchRequestGroupTopic{Topic: topic, Partitions: []int32{0}})
	}
	return req
}

func stable(req *kmsg.OffsetFetchRequest) kmsg.Request {
	req.RequireStable = true
	return req
}

// commit returns a request that commits the offset 9 without a member id. From version 10 on, the request identifies its topic by
// the id of a deleted topic.
func commit(version int16, id, topic string) kmsg.Request {
	p := kmsg.OffsetCommitRequestTopicPartition{Offset: 9, LeaderEpoch: 3, Metadata: new("m")}
	return &kmsg.OffsetCommitRequest{Version: version, Group: id, Generation: -1, RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: topic, TopicID: [16]byte{9}, Partitions: []kmsg.OffsetCommitRequestTopicPartition{p}},
	}}
}

func deleteOffset(id, topic string) kmsg.Request {
	return &kmsg.OffsetDeleteRequest{Group: id, Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: topic, Partitions: []kmsg.OffsetDeleteRequestTopicPartition{{}}}}}
}

func deleteGroup(id string) kmsg.Request {
	return &kmsg.DeleteGroupsRequest{Version: 2, Groups: []string{id}}
}

func heartbeat(id string, epoch int32) kmsg.Request {
	return &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: id, MemberID: "visitor", MemberEpoch: epoch, RebalanceTimeoutMillis: 60_000,
		SubscribedTopicNames: []string{}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
	}
}

func askForMemberID(id string) kmsg.Request {
	return &kmsg.JoinGroupRequest{
		Version: 9, Group: id, SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 60_000,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range"}},
	}
}

func describeTopic(topic string) kmsg.Request {
	return &kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
}

// probeTopic tests the right to read a topic, with a partition that does not exist.
func probeTopic(topic string) kmsg.Request {
	return &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: topic, Partitions: []int32{99}}}}
}

func describeSetting(name string) kmsg.Request {
	return &kmsg.DescribeConfigsRequest{Version: 4, Resources: []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: strconv.Itoa(NodeID), ConfigNames: []string{name}},
	}}
}

func fetchLog(leaderEpoch int32, offset int64) kmsg.Request {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.CurrentLeaderEpoch, p.FetchOffset, p.PartitionMaxBytes = leaderEpoch, offset, 1<<20
	req.Version, req.Topics = 12, []kmsg.FetchRequestTopic{{Topic: entity.Topic(entity.Group), Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	return req
}

func endOfEpoch(epoch int32) kmsg.Request {
	return &kmsg.OffsetForLeaderEpochRequest{Version: 4, ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
		{Topic: entity.Topic(entity.Group), Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{LeaderEpoch: epoch}}},
	}}
}

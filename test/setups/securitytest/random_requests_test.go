//go:build kafka

package securitytest

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access/accesstest"
)

const (
	noPartition = math.MaxInt32
	noNode      = 99
)

// requests returns requests of each API. They change only resources with a spare name. Each names at most one resource of a type,
// because kcoord refuses a whole request where Kafka refuses a part. A request has the first version in which it is valid.
func (w *world) requests(user string) []kmsg.Request {
	topic, spare := oneOf(w.random, w.topics...), oneOf(w.random, spareNames...)
	group, txn := oneOf(w.random, existingNames...), oneOf(w.random, existingNames...)
	return slices.Concat(
		topicRequests(topic, spare), groupRequests(group, spare, topic), brokerGroupRequests(topic), txnRequests(txn, group, topic),
		configRequests(kmsg.ConfigResourceTypeTopic, topic.Name), configRequests(kmsg.ConfigResourceTypeGroupConfig, group),
		configRequests(kmsg.ConfigResourceTypeBroker, ""), clusterRequests(user), shareStateRequests(),
	)
}

func topicRequests(t accesstest.Topic, spare string) []kmsg.Request {
	fetch := func(replica int32) kmsg.Request {
		return &kmsg.FetchRequest{
			ReplicaID: replica, ReplicaState: kmsg.FetchRequestReplicaState{ID: replica, Epoch: -1}, SessionEpoch: -1,
			Topics: []kmsg.FetchRequestTopic{{Topic: t.Name, TopicID: t.ID, Partitions: []kmsg.FetchRequestTopicPartition{{
				Partition: noPartition, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, LogStartOffset: -1, HighWatermark: math.MaxInt64,
			}}}},
		}
	}
	listOffsets := func(replica int32) kmsg.Request {
		return &kmsg.ListOffsetsRequest{ReplicaID: replica, Topics: []kmsg.ListOffsetsRequestTopic{{
			Topic: t.Name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}},
		}}}
	}
	return []kmsg.Request{
		fetch(-1), fetch(noNode), listOffsets(-1), listOffsets(noNode),
		&kmsg.ProduceRequest{Version: 3, Acks: 1, Topics: []kmsg.ProduceRequestTopic{{
			Topic: t.Name, TopicID: t.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: noPartition, Records: []byte{}}},
		}}},
		&kmsg.MetadataRequest{},
		&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &t.Name}}},
		&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: t.ID}}},
		&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100},
		&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 100, Topics: []kmsg.DescribeTopicPartitionsRequestTopic{{Topic: t.Name}}},
		&kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{{
			Topic: t.Name, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1}},
		}}},
		&kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: t.Name, Partitions: []int32{0}}}},
		&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, ValidateOnly: true, Topics: []kmsg.CreateTopicsRequestTopic{{Topic: spare, NumPartitions: 1, ReplicationFactor: 1}}},
		&kmsg.CreatePartitionsRequest{TimeoutMillis: 60_000, ValidateOnly: true, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: t.Name, Count: 9}}},
		&kmsg.DeleteTopicsRequest{TimeoutMillis: 60_000, TopicNames: []string{spare}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &spare}}},
		&kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: t.Name, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Partition: noPartition}}}}},
	}
}

func groupRequests(group, spare string, t accesstest.Topic) []kmsg.Request {
	one := accesstest.Names{Groups: []string{group}, Topics: []accesstest.Topic{t}}
	commit, allOffsets := one.Commit(), accesstest.Names{Groups: one.Groups}.Fetch()
	commit.Generation, commit.MemberID, allOffsets.Version = 5, "m", 2
	return []kmsg.Request{
		commit, one.Fetch(), allOffsets,
		&kmsg.FindCoordinatorRequest{CoordinatorKey: group, CoordinatorKeys: one.Groups},
		&kmsg.JoinGroupRequest{Group: group, MemberID: "m", SessionTimeoutMillis: 1},
		&kmsg.SyncGroupRequest{Group: group, MemberID: "m", ProtocolType: new("consumer"), Protocol: new("range")},
		&kmsg.HeartbeatRequest{Group: group, MemberID: "m"},
		&kmsg.LeaveGroupRequest{Group: group, MemberID: "m", Members: []kmsg.LeaveGroupRequestMember{{MemberID: "m"}}},
		&kmsg.DescribeGroupsRequest{Groups: one.Groups},
		&kmsg.ListGroupsRequest{},
		&kmsg.DeleteGroupsRequest{Groups: []string{spare}},
		&kmsg.OffsetDeleteRequest{Group: group, Topics: []kmsg.OffsetDeleteRequestTopic{{Topic: spare, Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)}}},
		&kmsg.ConsumerGroupHeartbeatRequest{Group: group, MemberID: "m", MemberEpoch: 5, SubscribedTopicNames: []string{t.Name}},
		&kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: consumerGroup, MemberID: "m", MemberEpoch: 5, SubscribedTopicRegex: new("x.*")},
		&kmsg.ConsumerGroupDescribeRequest{Groups: []string{consumerGroup}},
	}
}

func brokerGroupRequests(t accesstest.Topic) []kmsg.Request {
	beat := streamsJoin(streamsGroup, "xab", kmsg.TopicInfo{Topic: t.Name})
	beat.MemberID, beat.MemberEpoch = "m", 5
	member := new("AAAAAAAAAAAAAAAAAAAAAg") // Kafka reads it as a UUID
	return []kmsg.Request{
		beat,
		&kmsg.StreamsGroupDescribeRequest{Groups: []string{streamsGroup}},
		&kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: streamsGroup, MemberID: "m"},
		&kmsg.ShareGroupHeartbeatRequest{GroupID: shareGroup, MemberID: "m", MemberEpoch: 5, SubscribedTopicNames: []string{t.Name}},
		&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{shareGroup}},
		&kmsg.ShareFetchRequest{GroupID: new(shareGroup), MemberID: member, MaxBytes: 1, MaxRecords: 1, BatchSize: 1, Topics: []kmsg.ShareFetchRequestTopic{{
			TopicID: t.ID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: noPartition}},
		}}},
		&kmsg.ShareAcknowledgeRequest{GroupID: new(shareGroup), MemberID: member, ShareSessionEpoch: -1},
		&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: shareGroup}}},
		&kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{
			GroupID: shareGroup, Topics: []kmsg.DescribeShareGroupOffsetsRequestGroupTopic{{Topic: t.Name, Partitions: []int32{0}}},
		}}},
		// The group has a member, so Kafka refuses these after it has checked the right on the group, and reports no topics.
		&kmsg.AlterShareGroupOffsetsRequest{GroupID: shareGroup},
		&kmsg.DeleteShareGroupOffsetsRequest{GroupID: shareGroup},
	}
}

func txnRequests(id, group string, t accesstest.Topic) []kmsg.Request {
	const unknownProducer = 1 << 40
	return []kmsg.Request{
		accesstest.Names{Txns: []string{id}, Topics: []accesstest.Topic{t}}.AddPartitions(),
		&kmsg.FindCoordinatorRequest{Version: 1, CoordinatorType: 1, CoordinatorKey: id, CoordinatorKeys: []string{id}},
		&kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1},
		&kmsg.InitProducerIDRequest{TransactionalID: &id, ProducerID: -1, ProducerEpoch: -1}, // its timeout of 0 is invalid
		&kmsg.AddOffsetsToTxnRequest{TransactionalID: id, Group: group, ProducerID: unknownProducer},
		// This id is kcoord's. With an id of the broker, kcoord may refuse the unknown producer before the broker refuses the group.
		&kmsg.TxnOffsetCommitRequest{TransactionalID: existingNames[0], Group: group, ProducerID: unknownProducer, Generation: -1, Topics: []kmsg.TxnOffsetCommitRequestTopic{{
			Topic: t.Name, TopicID: t.ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: noPartition}},
		}}},
		&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: unknownProducer},
		&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}},
		&kmsg.ListTransactionsRequest{DurationFilterMillis: -1},
		&kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: unknownProducer, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: t.Name, Partitions: []int32{noPartition}}},
		}}},
	}
}

func configRequests(kind kmsg.ConfigResourceType, name string) []kmsg.Request {
	return []kmsg.Request{
		&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{{ResourceType: kind, ResourceName: name, ConfigNames: []string{"none"}}}},
		&kmsg.AlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.AlterConfigsRequestResource{{ResourceType: kind, ResourceName: name}}},
		&kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{ResourceType: kind, ResourceName: name}}},
	}
}

func clusterRequests(user string) []kmsg.Request {
	token := func(owner string) kmsg.Request { // its renewer is invalid
		return &kmsg.CreateDelegationTokenRequest{
			Version: 3, OwnerPrincipalType: new("User"), OwnerPrincipalName: &owner, Renewers: []kmsg.CreateDelegationTokenRequestRenewer{{PrincipalType: "none"}},
		}
	}
	const topic, literal, read, allow = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
	return []kmsg.Request{
		token(user), token("xa"), &kmsg.RenewDelegationTokenRequest{}, &kmsg.ExpireDelegationTokenRequest{}, &kmsg.DescribeDelegationTokenRequest{},
		&kmsg.ApiVersionsRequest{ClientSoftwareName: "test", ClientSoftwareVersion: "1", NodeID: -1},
		&kmsg.DescribeClusterRequest{EndpointType: 1}, &kmsg.GetTelemetrySubscriptionsRequest{}, &kmsg.PushTelemetryRequest{},
		&kmsg.FindCoordinatorRequest{Version: 6, CoordinatorType: 2, CoordinatorKeys: []string{"none"}},
		&kmsg.DescribeACLsRequest{ResourceType: topic, ResourceName: new("none"), ResourcePatternType: literal, Operation: read, PermissionType: allow},
		&kmsg.CreateACLsRequest{Creations: []kmsg.CreateACLsRequestCreation{{ // an empty name is invalid
			ResourceType: topic, ResourcePatternType: literal, Principal: "User:none", Host: "*", Operation: read, PermissionType: allow,
		}}},
		&kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{ResourceType: topic, ResourceName: new("none"), ResourcePatternType: literal, Operation: read, PermissionType: allow}}},
		&kmsg.DescribeLogDirsRequest{Version: 3, Topics: []kmsg.DescribeLogDirsRequestTopic{}}, // earlier versions have no error code
		&kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{Dir: "/none", Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: "none", Partitions: []int32{0}}}}}},
		&kmsg.ElectLeadersRequest{TimeoutMillis: 60_000, Topics: []kmsg.ElectLeadersRequestTopic{{Topic: "none", Partitions: []int32{0}}}},
		&kmsg.AlterPartitionAssignmentsRequest{TimeoutMillis: 60_000}, &kmsg.ListPartitionReassignmentsRequest{TimeoutMillis: 60_000},
		&kmsg.DescribeClientQuotasRequest{}, &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(kmsg.ConfigResourceTypeBroker)}},
		&kmsg.AlterClientQuotasRequest{ValidateOnly: true, Entries: []kmsg.AlterClientQuotasRequestEntry{{Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user"}}}}},
		&kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: "nobody"}}}, // Kafka never answers a refused request for all users
		&kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "nobody", Mechanism: 1}}},
		&kmsg.DescribeQuorumRequest{}, &kmsg.UpdateFeaturesRequest{Version: 1, TimeoutMillis: 60_000, ValidateOnly: true},
		&kmsg.UnregisterBrokerRequest{BrokerID: noNode}, &kmsg.UnregisterControllerRequest{ControllerID: noNode},
		&kmsg.AddRaftVoterRequest{ClusterID: new("none"), VoterID: noNode}, &kmsg.RemoveRaftVoterRequest{ClusterID: new("none"), VoterID: noNode},
	}
}

// shareStateRequests returns the requests that brokers send to a share coordinator. Their empty group id is invalid.
func shareStateRequests() []kmsg.Request {
	return []kmsg.Request{
		&kmsg.InitializeShareGroupStateRequest{Topics: []kmsg.InitializeShareGroupStateRequestTopic{{Partitions: make([]kmsg.InitializeShareGroupStateRequestTopicPartition, 1)}}},
		&kmsg.ReadShareGroupStateRequest{Topics: []kmsg.ReadShareGroupStateRequestTopic{{Partitions: make([]kmsg.ReadShareGroupStateRequestTopicPartition, 1)}}},
		&kmsg.WriteShareGroupStateRequest{Topics: []kmsg.WriteShareGroupStateRequestTopic{{Partitions: make([]kmsg.WriteShareGroupStateRequestTopicPartition, 1)}}},
		&kmsg.DeleteShareGroupStateRequest{Topics: []kmsg.DeleteShareGroupStateRequestTopic{{Partitions: make([]kmsg.DeleteShareGroupStateRequestTopicPartition, 1)}}},
		&kmsg.ReadShareGroupStateSummaryRequest{Topics: []kmsg.ReadShareGroupStateSummaryRequestTopic{{Partitions: make([]kmsg.ReadShareGroupStateSummaryRequestTopicPartition, 1)}}},
	}
}

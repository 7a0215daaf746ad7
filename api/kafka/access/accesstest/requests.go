package accesstest

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Topic identifies a topic: by name in old request versions, and by id in new ones.
type Topic struct {
	Name string
	ID   [16]byte
}

// Names are the resources of a request. A request that takes only one group or transactional id gets the first one.
type Names struct {
	Groups, Txns []string
	Topics       []Topic // the request names partition 0
}

// unknownProducer is a producer id that no broker has given out.
const unknownProducer = 1 << 40

// Requests returns a request of each API for which kcoord checks rights. They are valid in all versions. Their member and
// their producer do not exist.
func (n Names) Requests() []kmsg.Request {
	group, id := n.Groups[0], n.Txns[0]
	var topics []string
	for _, t := range n.Topics {
		topics = append(topics, t.Name)
	}
	return []kmsg.Request{
		n.Commit(), n.Fetch(), n.AddPartitions(), n.Produce(),
		&kmsg.FindCoordinatorRequest{CoordinatorKey: group, CoordinatorKeys: n.Groups},
		&kmsg.FindCoordinatorRequest{CoordinatorType: 1, CoordinatorKey: id, CoordinatorKeys: n.Txns},
		&kmsg.JoinGroupRequest{Group: group, MemberID: "m", SessionTimeoutMillis: 1},
		&kmsg.SyncGroupRequest{Group: group, MemberID: "m", ProtocolType: new("consumer"), Protocol: new("range")},
		&kmsg.HeartbeatRequest{Group: group, MemberID: "m"},
		&kmsg.LeaveGroupRequest{Group: group, MemberID: "m", Members: []kmsg.LeaveGroupRequestMember{{MemberID: "m"}}},
		&kmsg.DescribeGroupsRequest{Groups: n.Groups, IncludeAuthorizedOperations: true},
		&kmsg.ListGroupsRequest{},
		&kmsg.ConsumerGroupHeartbeatRequest{Group: group, MemberID: "m", MemberEpoch: 5, SubscribedTopicNames: topics},
		&kmsg.ConsumerGroupDescribeRequest{Groups: n.Groups},
		&kmsg.InitProducerIDRequest{TransactionalID: &id, ProducerID: -1, ProducerEpoch: -1}, // changes nothing, because the broker refuses its transaction timeout of 0
		&kmsg.AddOffsetsToTxnRequest{TransactionalID: id, Group: group, ProducerID: unknownProducer},
		&kmsg.EndTxnRequest{TransactionalID: id, ProducerID: unknownProducer},
		&kmsg.DescribeTransactionsRequest{TransactionalIDs: n.Txns},
		&kmsg.ListTransactionsRequest{DurationFilterMillis: -1},
		&kmsg.UpdateFeaturesRequest{TimeoutMillis: 60_000, ValidateOnly: true},
		&kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{{
			ProducerID: unknownProducer, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "__consumer_offsets", Partitions: []int32{0}}},
		}}},
		n.txnCommit(), n.deleteOffsets(), &kmsg.DeleteGroupsRequest{Groups: n.Groups},
	}
}

// Commit returns an OffsetCommit request without a member.
func (n Names) Commit() *kmsg.OffsetCommitRequest {
	req := &kmsg.OffsetCommitRequest{Group: n.Groups[0], Generation: -1, RetentionTimeMillis: -1}
	for _, t := range n.Topics {
		partitions := []kmsg.OffsetCommitRequestTopicPartition{{Offset: 7, LeaderEpoch: -1, Timestamp: -1}}
		req.Topics = append(req.Topics, kmsg.OffsetCommitRequestTopic{Topic: t.Name, TopicID: t.ID, Partitions: partitions})
	}
	return req
}

// Fetch returns an OffsetFetch request. Without topics, it asks for all offsets.
func (n Names) Fetch() *kmsg.OffsetFetchRequest {
	req := &kmsg.OffsetFetchRequest{Group: n.Groups[0]}
	var topics []kmsg.OffsetFetchRequestGroupTopic
	for _, t := range n.Topics {
		req.Topics = append(req.Topics, kmsg.OffsetFetchRequestTopic{Topic: t.Name, Partitions: []int32{0}})
		topics = append(topics, kmsg.OffsetFetchRequestGroupTopic{Topic: t.Name, TopicID: t.ID, Partitions: []int32{0}})
	}
	for _, group := range n.Groups {
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: group, MemberEpoch: -1, Topics: topics})
	}
	return req
}

// AddPartitions returns an AddPartitionsToTxn request.
func (n Names) AddPartitions() *kmsg.AddPartitionsToTxnRequest {
	req := &kmsg.AddPartitionsToTxnRequest{TransactionalID: n.Txns[0], ProducerID: unknownProducer}
	one := kmsg.AddPartitionsToTxnRequestTransaction{TransactionalID: n.Txns[0], ProducerID: unknownProducer}
	for _, t := range n.Topics {
		req.Topics = append(req.Topics, kmsg.AddPartitionsToTxnRequestTopic{Topic: t.Name, Partitions: []int32{0}})
		one.Topics = append(one.Topics, kmsg.AddPartitionsToTxnRequestTransactionTopic{Topic: t.Name, Partitions: []int32{0}})
	}
	req.Transactions = append(req.Transactions, one)
	return req
}

// Produce returns a Produce request with a transactional batch that has no records.
func (n Names) Produce() *kmsg.ProduceRequest {
	batch := (&kmsg.RecordBatch{Length: 49, Magic: 2, Attributes: 0x10, ProducerID: unknownProducer}).AppendTo(nil)
	req := &kmsg.ProduceRequest{TransactionID: &n.Txns[0], Acks: -1, TimeoutMillis: 60_000}
	for _, t := range n.Topics {
		partitions := []kmsg.ProduceRequestTopicPartition{{Records: batch}}
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: t.Name, TopicID: t.ID, Partitions: partitions})
	}
	return req
}

func (n Names) txnCommit() kmsg.Request {
	req := &kmsg.TxnOffsetCommitRequest{TransactionalID: n.Txns[0], Group: n.Groups[0], ProducerID: unknownProducer, Generation: -1}
	for _, t := range n.Topics {
		partitions := make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)
		req.Topics = append(req.Topics, kmsg.TxnOffsetCommitRequestTopic{Topic: t.Name, TopicID: t.ID, Partitions: partitions})
	}
	return req
}

func (n Names) deleteOffsets() kmsg.Request {
	req := &kmsg.OffsetDeleteRequest{Group: n.Groups[0]}
	for _, t := range n.Topics {
		req.Topics = append(req.Topics, kmsg.OffsetDeleteRequestTopic{Topic: t.Name, Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)})
	}
	return req
}

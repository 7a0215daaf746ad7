// Package clustertest has a fake broker for the tests of kcoord's own requests.
//
// A test sets the broker's state, and the broker answers like Kafka. [CheckAnswers] runs one table of requests against
// both. Add a row to it when you teach the fake a new rule.
package clustertest

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// NodeID is the broker's id. The broker coordinates all groups and transactional ids, and leads each topic that does not set
// Replicas.
const NodeID = 1

// Release is the release of Kafka that a Broker plays.
type Release uint8

// The releases, from the newest to the oldest.
const (
	Kafka4  Release = iota
	Kafka39         // has consumer groups, but DescribeGroups shows them like missing groups
	Kafka37         // announces consumer groups, but refuses their requests
	Kafka28         // has only classic groups, and fetches the offsets of one group at a time
)

// lastVersions has the highest API versions of each older release. It lists only the APIs that later releases have changed. The
// version -1 means that the release lacks the API.
var lastVersions = map[Release]map[kmsg.Key]int16{
	Kafka39: {kmsg.DescribeGroups: 5, kmsg.OffsetCommit: 9, kmsg.StreamsGroupDescribe: -1, kmsg.ShareGroupDescribe: -1},
	Kafka37: {kmsg.DescribeGroups: 5, kmsg.OffsetCommit: 9, kmsg.StreamsGroupDescribe: -1, kmsg.ShareGroupDescribe: -1},
	Kafka28: {
		kmsg.DescribeGroups: 5, kmsg.OffsetCommit: 8, kmsg.OffsetFetch: 7, kmsg.StreamsGroupDescribe: -1, kmsg.ShareGroupDescribe: -1,
		kmsg.ConsumerGroupDescribe: -1, kmsg.ConsumerGroupHeartbeat: -1,
	},
}

// Topic is a topic of a Broker.
type Topic struct {
	ID         [16]byte
	Partitions int32
	Replicas   [][]int32 // by partition, or nil; the first replica leads if it is in Nodes
	IsHidden   bool      // kcoord's account has no right on the topic
}

// Broker is a cluster whose brokers all give the same answers. It is not safe for concurrent use: call it under the lock
// of the test's own state.
type Broker struct {
	Release  Release
	Nodes    []Node           // the brokers that are up
	Topics   map[string]Topic // an entry for __consumer_offsets overrides the metadata derived from Logs
	Groups   map[string]Group
	Offsets  map[string]Offsets // by group; a group that is missing from Groups is an empty classic group
	Txns     map[string]kmsg.DescribeTransactionsResponseTransactionState
	Settings map[string]string

	Logs        []Log // the partitions of __consumer_offsets; nil if that topic does not exist
	LogVersion  byte  // change it to give __consumer_offsets another topic id
	LeaderEpoch int32 // the leader epoch of all partitions
	MaxBatches  int   // the most batches in one response; 0: no limit
	SentBatches int   // counts the batches in all responses

	// Refusals maps an API to an error code. The broker returns that code for each group, transactional id or partition of a
	// request. The code OFFSET_METADATA_TOO_LARGE applies only to offsets with metadata.
	Refusals map[kmsg.Key]int16
}

// New returns a broker that has only an empty __consumer_offsets with one partition.
func New() *Broker {
	return &Broker{
		Nodes:  []Node{{NodeID: NodeID}},
		Topics: map[string]Topic{}, Groups: map[string]Group{}, Offsets: map[string]Offsets{}, Settings: map[string]string{},
		Txns: map[string]kmsg.DescribeTransactionsResponseTransactionState{}, Logs: make([]Log, 1), Refusals: map[kmsg.Key]int16{},
	}
}

// Send implements cluster.Sender. It ignores the node.
func (b *Broker) Send(ctx context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	return b.Request(ctx, req)
}

// Request implements kmsg.Requestor. It chooses the version like a cluster.Sender.
func (b *Broker) Request(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
	version := cmp.Or(req.GetVersion(), req.MaxVersion())
	if last, isLimited := lastVersions[b.Release][kmsg.Key(req.Key())]; isLimited {
		version = min(version, last)
	}
	if version < 0 {
		return nil, cluster.ErrUnsupported
	}
	req.SetVersion(version)
	resp := b.answer(req)
	if resp == nil {
		panic("clustertest: unexpected request " + kmsg.NameForKey(req.Key()))
	}
	resp.SetVersion(version)
	return resp, nil
}

func (b *Broker) answer(req kmsg.Request) kmsg.Response {
	switch req := req.(type) {
	case *kmsg.MetadataRequest:
		return b.Metadata(req)
	case *kmsg.FindCoordinatorRequest:
		return b.findCoordinator(req)
	case *kmsg.DescribeConfigsRequest:
		return b.describeConfigs(req)
	case *kmsg.DescribeACLsRequest:
		return b.topicACLs()
	case *kmsg.DescribeLogDirsRequest:
		return b.describeLogDirs(req)
	case *kmsg.DescribeProducersRequest:
		return b.describeProducers(req)
	case *kmsg.ListTransactionsRequest:
		return b.listTransactions()
	case *kmsg.DescribeTransactionsRequest:
		return b.describeTransactions(req)
	case *kmsg.ListGroupsRequest:
		return b.listGroups()
	case *kmsg.DescribeGroupsRequest:
		return b.describeGroups(req)
	case *kmsg.ConsumerGroupDescribeRequest:
		return b.consumerGroupDescribe(req)
	case *kmsg.StreamsGroupDescribeRequest:
		return b.streamsGroupDescribe(req)
	case *kmsg.ShareGroupDescribeRequest:
		return b.shareGroupDescribe(req)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		return b.consumerGroupHeartbeat(req)
	case *kmsg.JoinGroupRequest:
		return b.joinGroup(req)
	case *kmsg.LeaveGroupRequest:
		return b.leaveGroup(req)
	case *kmsg.DeleteGroupsRequest:
		return b.deleteGroups(req)
	case *kmsg.OffsetFetchRequest:
		return b.offsetFetch(req)
	case *kmsg.OffsetCommitRequest:
		return b.offsetCommit(req)
	case *kmsg.OffsetDeleteRequest:
		return b.offsetDelete(req)
	case *kmsg.ListOffsetsRequest:
		return b.listOffsets(req)
	case *kmsg.OffsetForLeaderEpochRequest:
		return b.offsetForLeaderEpoch(req)
	case *kmsg.FetchRequest:
		return b.fetch(req)
	}
	return nil
}

func codeIf(applies bool, err *kerr.Error) int16 {
	if applies {
		return err.Code
	}
	return 0
}

func (b *Broker) topic(name string) Topic {
	t, isListed := b.Topics[name]
	if !isListed && name == entity.Topic(entity.Group) {
		return Topic{ID: [16]byte{0xff, b.LogVersion}, Partitions: int32(len(b.Logs))}
	}
	return t
}

func (b *Broker) partitionCode(topic string, partition int32) int16 {
	t := b.topic(topic)
	return cmp.Or(codeIf(t.IsHidden, kerr.TopicAuthorizationFailed), codeIf(partition >= t.Partitions, kerr.UnknownTopicOrPartition))
}

func (b *Broker) findCoordinator(req *kmsg.FindCoordinatorRequest) kmsg.Response {
	resp := new(kmsg.FindCoordinatorResponse)
	for _, id := range req.CoordinatorKeys {
		code := cmp.Or(b.groupCode(kmsg.FindCoordinator, id), codeIf(b.Logs == nil, kerr.CoordinatorNotAvailable))
		resp.Coordinators = append(resp.Coordinators, kmsg.FindCoordinatorResponseCoordinator{Key: id, NodeID: NodeID, ErrorCode: code})
	}
	return resp
}

func (b *Broker) describeConfigs(req *kmsg.DescribeConfigsRequest) kmsg.Response {
	resp := new(kmsg.DescribeConfigsResponse)
	for _, asked := range req.Resources {
		r := kmsg.DescribeConfigsResponseResource{ResourceType: asked.ResourceType, ResourceName: asked.ResourceName, ErrorCode: b.Refusals[kmsg.DescribeConfigs]}
		for _, name := range asked.ConfigNames {
			if value, has := b.Settings[name]; has && r.ErrorCode == 0 {
				r.Configs = append(r.Configs, kmsg.DescribeConfigsResponseResourceConfig{Name: name, Value: &value})
			}
		}
		resp.Resources = append(resp.Resources, r)
	}
	return resp
}

// describeLogDirs shows only the first partition of each topic.
func (b *Broker) describeLogDirs(req *kmsg.DescribeLogDirsRequest) kmsg.Response {
	var dir kmsg.DescribeLogDirsResponseDir
	for _, asked := range req.Topics {
		if b.topic(asked.Topic).Partitions > 0 {
			dir.Topics = append(dir.Topics, kmsg.DescribeLogDirsResponseDirTopic{Topic: asked.Topic, Partitions: make([]kmsg.DescribeLogDirsResponseDirTopicPartition, 1)})
		}
	}
	if code := b.Refusals[kmsg.DescribeLogDirs]; code != 0 {
		return &kmsg.DescribeLogDirsResponse{ErrorCode: code}
	}
	return &kmsg.DescribeLogDirsResponse{Dirs: []kmsg.DescribeLogDirsResponseDir{dir}}
}

// describeProducers shows only the error codes.
func (b *Broker) describeProducers(req *kmsg.DescribeProducersRequest) kmsg.Response {
	resp := new(kmsg.DescribeProducersResponse)
	for _, asked := range req.Topics {
		t := kmsg.DescribeProducersResponseTopic{Topic: asked.Topic}
		for _, p := range asked.Partitions {
			code := cmp.Or(b.Refusals[kmsg.DescribeProducers], b.partitionCode(t.Topic, p))
			t.Partitions = append(t.Partitions, kmsg.DescribeProducersResponseTopicPartition{Partition: p, ErrorCode: code})
		}
		resp.Topics = append(resp.Topics, t)
	}
	return resp
}

// listTransactions ignores the filters of the request.
func (b *Broker) listTransactions() kmsg.Response {
	resp := &kmsg.ListTransactionsResponse{ErrorCode: b.Refusals[kmsg.ListTransactions]}
	for id := range b.Txns {
		resp.TransactionStates = append(resp.TransactionStates, kmsg.ListTransactionsResponseTransactionState{TransactionalID: id})
	}
	return resp
}

func (b *Broker) describeTransactions(req *kmsg.DescribeTransactionsRequest) kmsg.Response {
	resp := new(kmsg.DescribeTransactionsResponse)
	for _, id := range req.TransactionalIDs {
		t, has := b.Txns[id]
		t.TransactionalID, t.ErrorCode = id, cmp.Or(b.Refusals[kmsg.DescribeTransactions], codeIf(!has, kerr.TransactionalIDNotFound))
		resp.TransactionStates = append(resp.TransactionStates, t)
	}
	return resp
}

package rig

import (
	"cmp"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/test/helpers/rawclient"
)

// Address is the HOST:PORT of a listener for Kafka's protocol. Its methods send one request over a new connection, and
// return error codes as *kerr.Error. Topics have one partition.
type Address string

// Ask sends a request. The response is empty after an error.
func Ask[T kmsg.Response](a Address, req kmsg.Request) (T, error) {
	resp := req.ResponseKind().(T)
	conn, err := rawclient.Dial(string(a))
	if err != nil {
		return resp, err
	}
	defer conn.Close()
	return rawclient.Do(conn, req, resp)
}

// Commit commits an offset for a group without members.
func (a Address) Commit(group, topic string, offset int64) error {
	resp, err := Ask[*kmsg.OffsetCommitResponse](a, rawclient.CommitRequest(group, "", -1, topic, 0, 1, offset, nil))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// Offset returns a committed offset, or -1. It fails while a transaction has a pending offset.
func (a Address) Offset(group, topic string) (int64, error) {
	req := rawclient.FetchRequest(group, topic, 0, 1)
	req.RequireStable = true
	resp, err := Ask[*kmsg.OffsetFetchResponse](a, req)
	if err != nil {
		return 0, err
	}
	if err := kerr.ErrorForCode(resp.Groups[0].ErrorCode); err != nil {
		return 0, err
	}
	p := resp.Groups[0].Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}

// CreateTopic creates a topic.
func (a Address) CreateTopic(topic string) error {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Version, req.Topics = 4, []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 1}}
	resp, err := Ask[*kmsg.CreateTopicsResponse](a, req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (a Address) deleteTopic(topic string) error {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Version, req.TopicNames = 4, []string{topic}
	resp, err := Ask[*kmsg.DeleteTopicsResponse](a, req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// fetch returns the record batches of a topic, including those of open transactions.
func (a Address) fetch(topic string) ([]byte, error) {
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.ReplicaID = 4, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{{PartitionMaxBytes: 1 << 24}}}}
	resp, err := Ask[*kmsg.FetchResponse](a, req)
	if err != nil {
		return nil, err
	}
	p := resp.Topics[0].Partitions[0]
	return p.RecordBatches, kerr.ErrorForCode(p.ErrorCode)
}

// QuorumState is the leader's view of a quorum.
type QuorumState = kmsg.DescribeQuorumResponseTopicPartition

// DescribeQuorum returns the state of the quorum. The address must be the leader's quorum port.
func (a Address) DescribeQuorum() (state QuorumState, err error) {
	conn, err := rawclient.Dial(string(a))
	if err != nil {
		return state, err
	}
	defer conn.Close()
	return describeQuorum(conn)
}

func describeQuorum(conn *rawclient.Conn) (state QuorumState, err error) {
	resp, err := rawclient.Do(conn, &kmsg.DescribeQuorumRequest{Version: 2, Topics: []kmsg.DescribeQuorumRequestTopic{
		{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)},
	}}, kmsg.NewPtrDescribeQuorumResponse())
	if err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode)); err != nil {
		return state, err
	}
	state = resp.Topics[0].Partitions[0]
	return state, kerr.ErrorForCode(state.ErrorCode)
}

// retryLikeClient repeats a request until it succeeds. It fails the test after an error that clients do not retry.
func retryLikeClient(t T, goal string, request func() error) {
	t.Helper()
	Retry(t, goal, func() error {
		t.Helper()
		err := request()
		if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable && !errors.Is(err, kerr.ConcurrentTransactions) {
			t.Fatalf("%s: %v", goal, err)
		}
		return err
	})
}

// Features returns the finalized levels by name.
func (a Address) Features() (map[string]int16, error) {
	resp, err := Ask[*kmsg.ApiVersionsResponse](a, &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: "rig", ClientSoftwareVersion: "1"})
	levels := map[string]int16{}
	for _, f := range resp.FinalizedFeatures {
		levels[f.Name] = f.MaxVersionLevel
	}
	return levels, err
}

// Package oldtxns answers DescribeTransactions and ListTransactions on behalf of brokers before Kafka 3.0, which lack both APIs.
// Without these answers, the transactional id of a running producer would count as new, and get a second coordinator.
//
// The answers come from __transaction_state. A coordinator changes its state only after the record is below the high watermark,
// so that log contains every change that the coordinator has acknowledged.
package oldtxns

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/cluster/topiclog"
	"github.com/kcoord/kcoord/internal/model/entity"
)

type sender struct {
	brokers    *cluster.Client
	partitions sync.Map // of *partition, by index
}

// Wrap returns a sender that answers DescribeTransactions and ListTransactions from __transaction_state, but only if the broker
// lacks the API.
func Wrap(s cluster.Sender) cluster.Sender { return &sender{brokers: cluster.New(s)} }

func (s *sender) Send(ctx context.Context, node int32, req kmsg.Request) (kmsg.Response, error) {
	resp, err := s.brokers.Send(ctx, node, req)
	if !errors.Is(err, cluster.ErrUnsupported) {
		return resp, err
	}
	switch req := req.(type) {
	case *kmsg.DescribeTransactionsRequest:
		return s.describe(ctx, node, req)
	case *kmsg.ListTransactionsRequest:
		return s.list(ctx, node, req)
	}
	return nil, err
}

func (s *sender) describe(ctx context.Context, node int32, req *kmsg.DescribeTransactionsRequest) (kmsg.Response, error) {
	topic, err := topiclog.Open(ctx, s.brokers, entity.Topic(entity.Txn))
	if err != nil {
		return nil, err
	}
	resp := kmsg.NewPtrDescribeTransactionsResponse()
	fail := func(id string, err *kerr.Error) {
		resp.TransactionStates = append(resp.TransactionStates, described{TransactionalID: id, ErrorCode: err.Code})
	}
	asked := map[int32][]string{} // by partition
	for _, id := range req.TransactionalIDs {
		index := entity.Partition(id, max(topic.Partitions, 1))
		if topic.Partitions > 0 && topic.Leader(index).Node == node {
			asked[index] = append(asked[index], id)
		} else {
			fail(id, kerr.NotCoordinator)
		}
	}
	for index, ids := range asked {
		err := s.partition(index).read(ctx, topic, func(latest map[string]described) {
			for _, id := range ids {
				if t, exists := latest[id]; exists {
					resp.TransactionStates = append(resp.TransactionStates, t)
				} else {
					fail(id, kerr.TransactionalIDNotFound)
				}
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return resp, nil
}

// list answers a ListTransactions request from the partitions of __transaction_state that a broker leads. Like Kafka before 4.1,
// it ignores the request's pattern for transactional ids.
func (s *sender) list(ctx context.Context, node int32, req *kmsg.ListTransactionsRequest) (kmsg.Response, error) {
	topic, err := topiclog.Open(ctx, s.brokers, entity.Topic(entity.Txn))
	if err != nil {
		return nil, err
	}
	resp := kmsg.NewPtrListTransactionsResponse()
	for index := range int32(topic.Partitions) {
		if leader := topic.Leader(index).Node; leader < 0 {
			return nil, kerr.CoordinatorNotAvailable
		} else if leader != node {
			continue
		}
		err := s.partition(index).read(ctx, topic, func(latest map[string]described) {
			for id, t := range latest {
				isOldEnough := req.DurationFilterMillis < 0 || time.Now().UnixMilli()-t.StartTimestamp > req.DurationFilterMillis
				if isOldEnough && passes(req.StateFilters, t.State) && passes(req.ProducerIDFilters, t.ProducerID) {
					resp.TransactionStates = append(resp.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
						TransactionalID: id, ProducerID: t.ProducerID, TransactionState: t.State,
					})
				}
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return resp, nil
}

func passes[T comparable](filter []T, value T) bool {
	return len(filter) == 0 || slices.Contains(filter, value)
}

func (s *sender) partition(index int32) *partition {
	p, _ := s.partitions.LoadOrStore(index, &partition{index: index, inUse: make(chan struct{}, 1)})
	return p.(*partition)
}

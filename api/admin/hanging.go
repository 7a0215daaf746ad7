package admin

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/hanging"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// FindHanging finds transactions that are open in a partition, but neither at kcoord nor at the broker's coordinator.
func (t *transactions) FindHanging(ctx context.Context, req *adminpb.FindHangingRequest) (*adminpb.FindHangingResponse, error) {
	found, failed, err := t.hanging.Find(ctx, selectionOf(req.GetPartitions()))
	resp := &adminpb.FindHangingResponse{NotAsked: failed}
	for _, h := range found {
		resp.Hanging = append(resp.Hanging, hangingTransaction(h))
	}
	return resp, err
}

func hangingTransaction(d hanging.Txn) *adminpb.HangingTransaction {
	h := &adminpb.HangingTransaction{
		Topic: d.Topic, Partition: d.Partition, ProducerId: d.ProducerID, ProducerEpoch: int32(d.ProducerEpoch), StartOffset: d.CurrentTxnStartOffset,
		LastMs: d.LastTimestamp, CoordinatorEpoch: d.CoordinatorEpoch, TransactionalId: d.TransactionalID,
	}
	if !d.MayBeCommit {
		h.Abort = shell.Command("kcoord txns abort --topic %s --partition %s --producer-id %s --producer-epoch %s --yes", d.Topic, d.Partition, d.ProducerID, d.ProducerEpoch)
	}
	return h
}

func (t *transactions) planHanging(ctx context.Context, req *adminpb.PlanAbortRequest) (*adminpb.AbortPlan, error) {
	producer := txn.Producer{ID: txn.ProducerID(req.GetProducerId()), Epoch: txn.Epoch(req.GetProducerEpoch())}
	h, err := t.hanging.Of(ctx, entity.PartitionOf(req.GetTopic(), req.GetPartition()), producer)
	if err != nil {
		return nil, err
	}
	return &adminpb.AbortPlan{
		ProducerId: h.ProducerID, ProducerEpoch: int32(h.ProducerEpoch), State: "Hanging",
		Partitions:       []*adminpb.TopicPartitions{{Topic: h.Topic, Partitions: []int32{h.Partition}}},
		CoordinatorEpoch: h.CoordinatorEpoch, StartOffset: h.CurrentTxnStartOffset,
		Note: fmt.Sprintf("an abort marker is written to %s-%d, because no coordinator would end this transaction",
			h.Topic, h.Partition),
	}, nil
}

// CommitHanging commits the hanging transaction of a plan.
func (t *transactions) CommitHanging(ctx context.Context, req *adminpb.CommitHangingRequest) (*adminpb.CommitHangingResponse, error) {
	if req.GetPlan().GetTransactionalId() != "" {
		return nil, status.Error(codes.InvalidArgument, "the plan names a transactional id: use PlanCommit and ApplyCommit")
	}
	return &adminpb.CommitHangingResponse{}, t.applyEnd(ctx, req.GetPlan(), true)
}

func (t *transactions) endHanging(ctx context.Context, plan *adminpb.AbortPlan, commit bool) error {
	where := selectionOf(plan.GetPartitions())
	if len(where) != 1 || len(where[0].Partitions) != 1 {
		return status.Error(codes.InvalidArgument, "a plan without a transactional id needs exactly one partition")
	}
	return t.hanging.End(ctx, hanging.Plan{
		Partition: entity.PartitionOf(where[0].Topic, where[0].Partitions[0]),
		Producer:  txn.Producer{ID: txn.ProducerID(plan.GetProducerId()), Epoch: txn.Epoch(plan.GetProducerEpoch())},
		Start:     plan.GetStartOffset(),
	}, commit)
}

package admin

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/hanging"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/entity"
)

func (t *transactions) planHanging(ctx context.Context, req *adminpb.PlanAbortRequest) (*adminpb.AbortPlan, error) {
	h, err := t.hangingOf(ctx, entity.PartitionOf(req.GetTopic(), req.GetPartition()), req.GetProducerId(), req.GetProducerEpoch())
	if err != nil {
		return nil, err
	}
	return &adminpb.AbortPlan{
		ProducerId: h.GetProducerId(), ProducerEpoch: h.GetProducerEpoch(), State: "Hanging",
		Partitions:       []*adminpb.TopicPartitions{{Topic: h.GetTopic(), Partitions: []int32{h.GetPartition()}}},
		CoordinatorEpoch: h.GetCoordinatorEpoch(), StartOffset: h.GetStartOffset(),
		Note: fmt.Sprintf("an abort marker is written to %s-%d, because no coordinator would end this transaction",
			h.GetTopic(), h.GetPartition()),
	}, nil
}

// CommitHanging commits the hanging transaction of a plan.
func (t *transactions) CommitHanging(ctx context.Context, req *adminpb.CommitHangingRequest) (*adminpb.CommitHangingResponse, error) {
	plan := req.GetPlan()
	if plan.GetTransactionalId() != "" {
		return nil, status.Error(codes.InvalidArgument, "only its producer can commit the transaction of a transactional id")
	}
	if err := t.endHanging(ctx, plan, true); err != nil {
		return nil, err
	}
	hanging := plan.GetPartitions()[0]
	audit.Line(t.log, "transactions").Str("topic", hanging.GetTopic()).Int32("partition", hanging.GetPartitions()[0]).
		Int64("producerId", plan.GetProducerId()).Int32("producerEpoch", plan.GetProducerEpoch()).EmbedObject(auditCaller(ctx)).
		Str("undo", "not possible: consumers may have read the records").Msg("committed a hanging transaction")
	return &adminpb.CommitHangingResponse{}, nil
}

// endHanging ends a hanging transaction with a marker, like Kafka's tool kafka-transactions. The marker must not reach
// the producer's next transaction. So a known producer is paused meanwhile, and fenced if the marker may still arrive.
func (t *transactions) endHanging(ctx context.Context, plan *adminpb.AbortPlan, commit bool) error {
	h, err := t.plannedHanging(ctx, plan)
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	id := h.GetTransactionalId()
	if id != "" {
		if _, err := askTxn[txn.Result](ctx, t.coordinator, txn.Pause{TransactionalID: id}); err != nil {
			return err
		}
		defer t.coordinator.Txn(txn.Pause{TransactionalID: id, End: true}, func(txn.Response, error) {})
		if h, err = t.plannedHanging(ctx, plan); err != nil {
			return err
		}
	}
	mayArrive, err := t.broker.writeMarker(ctx, h, commit)
	if err == nil {
		return nil
	}
	if mayArrive && id != "" {
		r := txn.Retire{TransactionalID: id, ProducerID: txn.ProducerID(h.GetProducerId()), InDoubt: []txn.Topic{{Name: txn.NameInTxn(h.GetTopic()), Partitions: []int32{h.GetPartition()}}}}
		if _, err := askTxn[txn.Result](ctx, t.coordinator, r); err != nil {
			return err
		}
		err = fmt.Errorf("%w; the marker may still arrive, so the producer of %q is fenced", err, id)
	}
	return status.Errorf(codes.Unavailable, "%s-%d: %v", h.GetTopic(), h.GetPartition(), err)
}

// plannedHanging returns the transaction of a plan, if it still hangs.
func (t *transactions) plannedHanging(ctx context.Context, plan *adminpb.AbortPlan) (*adminpb.HangingTransaction, error) {
	if len(plan.GetPartitions()) != 1 || len(plan.GetPartitions()[0].GetPartitions()) != 1 {
		return nil, status.Error(codes.InvalidArgument, "a plan without a transactional id needs exactly one partition")
	}
	p := entity.PartitionOf(plan.GetPartitions()[0].GetTopic(), plan.GetPartitions()[0].GetPartitions()[0])
	h, err := t.hangingOf(ctx, p, plan.GetProducerId(), plan.GetProducerEpoch())
	if err == nil && h.GetStartOffset() != plan.GetStartOffset() {
		return nil, status.Errorf(codes.FailedPrecondition, "%s-%d: producer %d/%d has another open transaction now, which starts at offset %d",
			p.Topic, p.Number, plan.GetProducerId(), plan.GetProducerEpoch(), h.GetStartOffset())
	}
	return h, err
}

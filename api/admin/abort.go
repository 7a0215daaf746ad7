package admin

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// PlanAbort plans to abort the transaction of a transactional id, or a hanging transaction in a partition.
func (t *transactions) PlanAbort(ctx context.Context, req *adminpb.PlanAbortRequest) (*adminpb.AbortPlan, error) {
	switch id, topic := req.GetTransactionalId(), req.GetTopic(); {
	case (id == "") == (topic == ""):
		return nil, status.Error(codes.InvalidArgument, "name either a transactional id or a partition")
	case (req.ProducerId == nil) != (req.ProducerEpoch == nil):
		return nil, status.Error(codes.InvalidArgument, "name both the id and the epoch of the producer")
	case req.ProducerEpoch != nil && !isEpoch(req.GetProducerEpoch()):
		return nil, status.Errorf(codes.InvalidArgument, "%d is not a producer epoch", req.GetProducerEpoch())
	case topic == "":
		return t.planByID(ctx, req)
	case req.ProducerId == nil:
		return nil, status.Error(codes.InvalidArgument, "name the producer id and epoch of the hanging transaction")
	}
	return t.planHanging(ctx, req)
}

func isEpoch(n int32) bool { return n >= 0 && n == int32(int16(n)) }

func (t *transactions) planByID(ctx context.Context, req *adminpb.PlanAbortRequest) (*adminpb.AbortPlan, error) {
	id := req.GetTransactionalId()
	d, _, err := t.describe(ctx, id)
	switch {
	case err != nil:
		return nil, err
	case d.GetQuarantined():
		return nil, txnStatus(kerr.CoordinatorLoadInProgress.Code, id)
	case !d.GetExists():
		return nil, unknownIDError(id)
	case req.ProducerId != nil && (req.GetProducerId() != d.GetProducerId() || req.GetProducerEpoch() != d.GetProducerEpoch()):
		return nil, otherProducerError(id, req.GetProducerId(), req.GetProducerEpoch())
	}
	p := &adminpb.AbortPlan{
		TransactionalId: id, ProducerId: d.GetProducerId(), ProducerEpoch: d.GetProducerEpoch(), State: d.GetState(), StartedMs: d.StartedMs,
		Partitions: d.GetPartitions(), Groups: d.GetGroups(),
	}
	switch d.GetState() {
	case "Ongoing":
		p.Note = "the producer is fenced, and its records and offsets are discarded"
	case "PrepareAbort":
		p.Note = "the transaction is already being aborted, and missing markers are sent again"
	case "PrepareCommit":
		return nil, status.Errorf(codes.FailedPrecondition, "the transaction of transactional id %q is being committed and cannot be aborted", id)
	default:
		return nil, notOpenError(id, d.GetState())
	}
	return p, nil
}

func notOpenError(id, state string) error {
	return status.Errorf(codes.FailedPrecondition, "transactional id %q has no open transaction (%s)", id, state)
}

func otherProducerError(id string, producer int64, epoch int32) error {
	return status.Errorf(codes.FailedPrecondition, "producer %d/%d no longer uses transactional id %q", producer, epoch, id)
}

// ApplyAbort aborts the transaction of a plan. In the same step, the coordinator checks that the transaction still
// belongs to the producer in the plan.
func (t *transactions) ApplyAbort(ctx context.Context, plan *adminpb.AbortPlan) (*adminpb.ApplyAbortResponse, error) {
	if !isEpoch(plan.GetProducerEpoch()) || plan.GetProducerId() < 0 {
		return nil, status.Error(codes.InvalidArgument, "the plan has no valid producer id and epoch")
	}
	err := t.abort(ctx, plan)
	if err == nil {
		line := audit.Line(t.log, "transactions")
		if plan.GetTransactionalId() == "" {
			hanging := plan.GetPartitions()[0]
			line.Str("topic", hanging.GetTopic()).Int32("partition", hanging.GetPartitions()[0])
		}
		line.Str("transactionalId", plan.GetTransactionalId()).
			Int64("producerId", plan.GetProducerId()).Int32("producerEpoch", plan.GetProducerEpoch()).EmbedObject(auditCaller(ctx)).
			Str("undo", "not possible: the producer has to send its records again").Msg("aborted a transaction")
	}
	return &adminpb.ApplyAbortResponse{}, err
}

func (t *transactions) abort(ctx context.Context, plan *adminpb.AbortPlan) error {
	id := plan.GetTransactionalId()
	if id == "" {
		return t.abortHanging(ctx, plan)
	}
	only := txn.Producer{ID: txn.ProducerID(plan.GetProducerId()), Epoch: txn.Epoch(plan.GetProducerEpoch())}
	r, err := askTxn[txn.Result](context.WithoutCancel(ctx), t.coordinator, txn.Abort{Client: caller(ctx), TransactionalID: id, Only: &only})
	if err != nil {
		return err
	}
	switch kerr.TypedErrorForCode(r.Code) {
	case kerr.ProducerFenced:
		return otherProducerError(id, plan.GetProducerId(), plan.GetProducerEpoch())
	case kerr.InvalidTxnState:
		return notOpenError(id, "it has ended")
	case kerr.ConcurrentTransactions:
		return t.checkAborting(ctx, id)
	}
	return txnStatus(r.Code, id)
}

// checkAborting handles a transaction that was already decided when ApplyAbort was called. If the decision was to
// abort, nothing is left to do, because the coordinator has just sent the missing markers again. Otherwise
// checkAborting returns an error.
func (t *transactions) checkAborting(ctx context.Context, id string) error {
	d, _, err := t.describe(ctx, id)
	if err == nil && d.GetState() != "PrepareAbort" && d.GetState() != "CompleteAbort" {
		return status.Errorf(codes.FailedPrecondition, "the transaction of transactional id %q has ended in the meantime: %s", id, d.GetState())
	}
	return err
}

func (t *transactions) planHanging(ctx context.Context, req *adminpb.PlanAbortRequest) (*adminpb.AbortPlan, error) {
	h, err := t.hangingOf(ctx, topicPartition{req.GetTopic(), req.GetPartition()}, req.GetProducerId(), req.GetProducerEpoch())
	if err != nil {
		return nil, err
	}
	return &adminpb.AbortPlan{
		ProducerId: h.GetProducerId(), ProducerEpoch: h.GetProducerEpoch(), State: "Hanging",
		Partitions:       []*adminpb.TopicPartitions{{Topic: h.GetTopic(), Partitions: []int32{h.GetPartition()}}},
		CoordinatorEpoch: h.GetCoordinatorEpoch(), StartOffset: h.GetStartOffset(),
		Note: fmt.Sprintf("an abort marker is written to %s-%d, because kcoord knows no transaction that would end this one",
			h.GetTopic(), h.GetPartition()),
	}, nil
}

// abortHanging ends a hanging transaction with an abort marker, like Kafka's tool kafka-transactions. It first checks
// that the transaction is still hanging.
func (t *transactions) abortHanging(ctx context.Context, plan *adminpb.AbortPlan) error {
	if len(plan.GetPartitions()) != 1 || len(plan.GetPartitions()[0].GetPartitions()) != 1 {
		return status.Error(codes.InvalidArgument, "a plan without a transactional id needs exactly one partition")
	}
	p := topicPartition{plan.GetPartitions()[0].GetTopic(), plan.GetPartitions()[0].GetPartitions()[0]}
	h, err := t.hangingOf(ctx, p, plan.GetProducerId(), plan.GetProducerEpoch())
	switch {
	case err != nil:
		return err
	case h.GetStartOffset() != plan.GetStartOffset():
		return status.Errorf(codes.FailedPrecondition, "%s-%d: producer %d/%d has another open transaction now, which starts at offset %d",
			p.topic, p.partition, plan.GetProducerId(), plan.GetProducerEpoch(), h.GetStartOffset())
	}
	if err := t.broker.abort(context.WithoutCancel(ctx), h); err != nil {
		return status.Errorf(codes.Unavailable, "%s-%d: %v", p.topic, p.partition, err)
	}
	return nil
}

package admin

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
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
	d, x, err := t.describe(ctx, id)
	switch {
	case err != nil:
		return nil, err
	case x.Quarantined:
		return nil, txnStatus(kerr.CoordinatorLoadInProgress.Code, id)
	case !x.Exists:
		return nil, unknownIDError(id)
	case req.ProducerId != nil && (req.GetProducerId() != int64(x.Producer.ID) || req.GetProducerEpoch() != int32(x.Producer.Epoch)):
		return nil, otherProducerError(id, req.GetProducerId(), req.GetProducerEpoch())
	}
	p := &adminpb.AbortPlan{
		TransactionalId: id, ProducerId: d.GetProducerId(), ProducerEpoch: d.GetProducerEpoch(), State: x.Status, StartedMs: d.StartedMs,
		Partitions: d.GetPartitions(), Groups: d.GetGroups(),
	}
	switch x.Status {
	case "Ongoing":
		p.Note = "the producer is fenced, and its records and offsets are discarded"
	case "PrepareAbort":
		p.Note = "the transaction is already being aborted, so nothing changes"
	case "PrepareCommit":
		return nil, status.Errorf(codes.FailedPrecondition, "the transaction of transactional id %q is being committed and cannot be aborted", id)
	default:
		return nil, notOpenError(id, x.Status)
	}
	return p, nil
}

func notOpenError(id, state string) error {
	return status.Errorf(codes.FailedPrecondition, "transactional id %q has no open transaction (%s)", id, state)
}

func otherProducerError(id string, producer int64, epoch int32) error {
	return status.Errorf(codes.FailedPrecondition, "producer %d/%d no longer uses transactional id %q", producer, epoch, id)
}

// ApplyAbort aborts the transaction of a plan. In the same step, the coordinator checks that the open transaction is
// the one in the plan.
func (t *transactions) ApplyAbort(ctx context.Context, plan *adminpb.AbortPlan) (*adminpb.ApplyAbortResponse, error) {
	if !isEpoch(plan.GetProducerEpoch()) || plan.GetProducerId() < 0 {
		return nil, status.Error(codes.InvalidArgument, "the plan has no valid producer id and epoch")
	}
	err := t.abort(ctx, plan)
	if err == nil {
		line := audit.Line(t.log, "transactions")
		if plan.GetTransactionalId() == "" {
			where := plan.GetPartitions()[0]
			line.Str("topic", where.GetTopic()).Int32("partition", where.GetPartitions()[0])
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
		return t.endHanging(ctx, plan, false)
	}
	only := txn.Producer{ID: txn.ProducerID(plan.GetProducerId()), Epoch: txn.Epoch(plan.GetProducerEpoch())}
	req := txn.ForceEnd{Client: caller(ctx), User: header(ctx, UserKey), TransactionalID: id, Only: &only}
	if plan.StartedMs != nil {
		req.Started = time.UnixMilli(plan.GetStartedMs())
	}
	r, err := inspect.AskTxn[txn.Result](context.WithoutCancel(ctx), t.coordinator, req)
	if err != nil {
		return err
	}
	switch kerr.TypedErrorForCode(r.Code) {
	case kerr.ProducerFenced:
		return otherProducerError(id, plan.GetProducerId(), plan.GetProducerEpoch())
	case kerr.InvalidTxnState:
		return status.Errorf(codes.FailedPrecondition, "the planned transaction of transactional id %q was not aborted: it has ended", id)
	case kerr.ConcurrentTransactions:
		return t.checkAborting(ctx, id, req.Started)
	}
	return txnStatus(r.Code, id)
}

// checkAborting handles a transaction that was already decided when ApplyAbort was called. If the decision was to
// abort, nothing is left to do. Otherwise checkAborting returns an error.
func (t *transactions) checkAborting(ctx context.Context, id string, started time.Time) error {
	_, x, err := t.describe(ctx, id)
	isOther := !started.IsZero() && x.Started.UnixMilli() != started.UnixMilli()
	if err == nil && (isOther || x.Status != "PrepareAbort" && x.Status != "CompleteAbort") {
		return status.Errorf(codes.FailedPrecondition, "the transaction of transactional id %q has ended in the meantime: %s", id, x.Status)
	}
	return err
}

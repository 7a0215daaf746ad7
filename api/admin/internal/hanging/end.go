package hanging

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Plan names the transaction that an operator has decided to end.
type Plan struct {
	Partition entity.TopicPartition
	Producer  txn.Producer
	Start     int64 // its first offset
}

// End ends a hanging transaction with a marker, like Kafka's tool kafka-transactions. If the producer began a new transaction
// meanwhile, the marker could end that one by mistake. So End pauses the producer during the write. If the write fails but the
// marker may still arrive, End also fences the producer. Both precautions require that kcoord knows the producer's transactional
// id.
func (f *Finder) End(ctx context.Context, plan Plan, commit bool) error {
	h, err := f.planned(ctx, plan)
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	id := h.TransactionalID
	if id != "" {
		if _, err := inspect.AskTxn[txn.Result](ctx, f.Inspector.Coordinator, txn.Pause{TransactionalID: id}); err != nil {
			return err
		}
		defer f.Inspector.Coordinator.Txn(txn.Pause{TransactionalID: id, End: true}, func(txn.Response, error) {})
		if h, err = f.planned(ctx, plan); err != nil {
			return err
		}
	}
	mayArrive, err := f.Broker.WriteMarker(ctx, h.DescribedProducer, commit)
	if err == nil {
		return nil
	}
	if mayArrive && id != "" {
		r := txn.Retire{TransactionalID: id, ProducerID: txn.ProducerID(h.ProducerID), InDoubt: []txn.Topic{{Name: txn.NameInTxn(h.Topic), Partitions: []int32{h.Partition}}}}
		if _, err := inspect.AskTxn[txn.Result](ctx, f.Inspector.Coordinator, r); err != nil {
			return err
		}
		err = fmt.Errorf("%w; the marker may still arrive, so the producer of %q is fenced", err, id)
	}
	return status.Errorf(codes.Unavailable, "%s-%d: %v", h.Topic, h.Partition, err)
}

// planned returns the transaction of a plan, if it still hangs.
func (f *Finder) planned(ctx context.Context, plan Plan) (Txn, error) {
	h, err := f.Of(ctx, plan.Partition, plan.Producer)
	if err == nil && h.CurrentTxnStartOffset != plan.Start {
		return Txn{}, status.Errorf(codes.FailedPrecondition, "%s: producer %d/%d has another open transaction now, which starts at offset %d",
			plan.Partition, plan.Producer.ID, plan.Producer.Epoch, h.CurrentTxnStartOffset)
	}
	return h, err
}

package plans

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// fenceTimeout limits the wait for the abort of a producer's open transaction.
	fenceTimeout = 10 * time.Second
	fencePause   = 20 * time.Millisecond
)

type describedTxn = kmsg.DescribeTransactionsResponseTransactionState

// refusedProducers returns the transactional ids whose current producer has sent a commit that kcoord refused. It considers only
// the ids that kcoord coordinates.
func (pl *Planner) refusedProducers(ctx context.Context, refused *membercheck.Record) (found []*describedTxn, _ error) {
	list := txn.List{LongerThan: -1}
	for _, p := range refused.Producers {
		list.ProducerIDs = append(list.ProducerIDs, p.ID)
	}
	if len(list.ProducerIDs) == 0 { // an empty filter would match all
		return nil, nil
	}
	listed, err := inspect.ListTxns(ctx, pl.Inspector.Coordinator, list)
	if err != nil {
		return nil, err
	}
	for _, l := range listed {
		d, err := inspect.AskTxn[*describedTxn](ctx, pl.Inspector.Coordinator, txn.Describe{TransactionalID: l.TransactionalID})
		if err != nil {
			return nil, err
		}
		if d.ErrorCode == 0 && refused.IsRefused(d.TransactionalID, d.ProducerID, d.ProducerEpoch) {
			found = append(found, d)
		}
	}
	return found, nil
}

// fenceRefused fences the producers whose commits kcoord has refused. It initializes each transactional id as a new producer
// would, which also aborts the id's open transaction. After an error, it returns the ids that it has fenced so far.
func (pl *Planner) fenceRefused(ctx context.Context, refused *membercheck.Record, caller txn.Client) (fenced []string, _ error) {
	producers, err := pl.refusedProducers(ctx, refused)
	if err != nil {
		return nil, err
	}
	for _, d := range producers {
		if err := pl.fence(ctx, d, caller); err != nil {
			return fenced, err
		}
		fenced = append(fenced, d.TransactionalID)
	}
	return fenced, nil
}

func (pl *Planner) fence(ctx context.Context, d *describedTxn, caller txn.Client) error {
	req := txn.Init{Client: caller, InitProducerIDRequest: &kmsg.InitProducerIDRequest{
		TransactionalID: &d.TransactionalID, TransactionTimeoutMillis: d.TimeoutMillis, ProducerID: -1, ProducerEpoch: -1,
	}}
	for deadline := time.Now().Add(fenceTimeout); ; {
		resp, err := inspect.AskTxn[*kmsg.InitProducerIDResponse](ctx, pl.Inspector.Coordinator, req)
		switch {
		case err != nil:
			return err
		case resp.ErrorCode == 0:
			return nil
		case resp.ErrorCode != kerr.ConcurrentTransactions.Code || time.Now().After(deadline) || wait.Sleep(ctx, fencePause) != nil:
			return status.Errorf(codes.Unavailable, "the producer of the transactional id %q could not be fenced (%s): see kcoord txns describe, and cure the group again",
				d.TransactionalID, kerr.TypedErrorForCode(resp.ErrorCode).Message)
		}
	}
}

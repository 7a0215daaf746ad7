package admin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/audit"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// PlanRetirement checks transactional ids without retiring them.
func (t *transactions) PlanRetirement(ctx context.Context, req *adminpb.RetirementRequest) (*adminpb.RetirementResponse, error) {
	return t.retire(ctx, req, true)
}

// ApplyRetirement retires transactional ids.
func (t *transactions) ApplyRetirement(ctx context.Context, req *adminpb.RetirementRequest) (*adminpb.RetirementResponse, error) {
	return t.retire(ctx, req, false)
}

func (t *transactions) retire(ctx context.Context, req *adminpb.RetirementRequest, isDryRun bool) (*adminpb.RetirementResponse, error) {
	node := t.inspector.Node()
	switch {
	case node == nil:
		return t.UnimplementedTransactionsServer.PlanRetirement(ctx, req)
	case t.watchesOnly:
		return nil, status.Error(codes.FailedPrecondition, "kcoord watch changes no transactional id: to retire one, run kcoord serve")
	case slices.Contains(req.GetTransactionalIds(), ""):
		return nil, status.Error(codes.InvalidArgument, "a transactional id is empty")
	}
	c := coordinator.RetireCommand{By: caller(ctx), User: userOf(ctx), DryRun: isDryRun}
	if req.UnusedSinceMs != nil {
		c.UnusedSince = time.UnixMilli(req.GetUnusedSinceMs())
	}
	resp := &adminpb.RetirementResponse{}
	var ids []string
	for _, id := range slices.Compact(slices.Sorted(slices.Values(req.GetTransactionalIds()))) {
		if len(t.storedDoubts(id, nil)) > 0 {
			resp.Retirements = append(resp.Retirements, &adminpb.Retirement{
				TransactionalId: id, Status: string(coordinator.MoveRefused), Detail: "it waits for your decision about a transaction in doubt (kcoord txns in-doubt)",
			})
		} else {
			ids = append(ids, id)
		}
	}
	err := node.RetireTxns(ctx, ids, c, func(r coordinator.Retirement) {
		one := &adminpb.Retirement{TransactionalId: r.ID, Status: string(r.Status), Detail: validText(r.Detail), State: r.State, LastUsedMs: millis(r.LastUsed)}
		if r.Owner != ownership.Nobody {
			one.Owner = r.Owner.String()
		}
		if r.Status == coordinator.TxnRetired {
			audit.TxnRetired(t.log, auditCaller(ctx), r.ID)
		}
		resp.Retirements = append(resp.Retirements, one)
	})
	slices.SortFunc(resp.Retirements, func(a, b *adminpb.Retirement) int { return cmp.Compare(a.TransactionalId, b.TransactionalId) })
	return resp, moveStatus(err)
}

// addUses adds two facts to each transactional id in the response: when it was last used, and whether an operator has retired it.
func (t *transactions) addUses(ctx context.Context, notes map[string]txn.MoveNotes, resp *adminpb.ListTransactionsResponse) error {
	shards, err := inspect.Await(ctx, func(reply func([]txn.Response, error)) { t.coordinator.EachTxn(txn.ListUses{}, reply) })
	if err != nil {
		return err
	}
	uses := txn.Uses{}
	for _, ofShard := range shards {
		maps.Copy(uses, ofShard.(txn.Uses))
	}
	var ids []string
	for _, x := range slices.Concat(resp.Transactions, resp.BrokerTransactions) {
		if x.Owner == OwnerBroker {
			ids = append(ids, x.TransactionalId)
		}
	}
	var atBroker kadm.DescribedTransactions
	if len(ids) > 0 { // without ids, DescribeTxns would describe all of them
		atBroker, err = t.broker.DescribeTxns(ctx, ids...)
		if errors.Is(err, context.Canceled) { // ignore other errors: they only leave the time of last use unknown for some ids
			return moveStatus(err)
		}
	}
	for _, x := range slices.Concat(resp.Transactions, resp.BrokerTransactions) {
		n := notes[x.TransactionalId]
		if x.Owner != OwnerBroker {
			x.Retired, x.LastUsedMs = n.Retired != nil, millis(uses[x.TransactionalId])
		} else if d, has := atBroker[x.TransactionalId]; has && d.Err == nil {
			var began time.Time
			if d.StartTimestamp > 0 {
				began = time.UnixMilli(d.StartTimestamp)
			}
			current := txn.Producer{ID: txn.ProducerID(d.ProducerID), Epoch: txn.Epoch(d.ProducerEpoch)}
			x.Retired, x.LastUsedMs = n.IsRetired(current), millis(n.LastUseAtBroker(current, began))
		}
	}
	return nil
}

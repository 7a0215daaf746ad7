package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
)

// A producer bypasses kcoord if it uses one of kcoord's ids at the broker's own coordinator. Only a transaction proves
// that, because moves also initialise ids at the broker.

// bypassShownFor is how long an ended transaction counts as a bypass, from its start.
const bypassShownFor = 10 * time.Minute

// markBypassed sets the field Bypass of kcoord's ids. After an error, some marks may be missing.
func (o owners) markBypassed(ctx context.Context, own []*adminpb.ListedTransaction) error {
	b := o.brokers()
	if b == nil || len(own) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	listed, err := cluster.ListTransactions(ctx, b, kmsg.NewPtrListTransactionsRequest())
	isUsed := map[string]bool{}
	for _, l := range listed {
		isUsed[l.TransactionalID] = l.TransactionState != "Empty"
	}
	var ids []string
	for _, x := range own {
		if isUsed[x.TransactionalId] {
			ids = append(ids, x.TransactionalId)
		}
	}
	found, describeErr := o.findBypasses(ctx, ids)
	for _, x := range own {
		x.Bypass = found[x.TransactionalId]
	}
	return cmp.Or(brokerError(err), describeErr)
}

// describeBypasses sets the fields Bypass and BypassUnknown of kcoord's ids.
func (o owners) describeBypasses(ctx context.Context, described []*adminpb.DescribedTransaction) {
	if o.brokers() == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, brokerTimeout)
	defer cancel()
	for _, d := range described {
		if d.Exists {
			found, err := o.findBypasses(ctx, []string{d.TransactionalId})
			d.Bypass, d.BypassUnknown = found[d.TransactionalId], errorText(err)
		}
	}
}

// findBypasses returns the evidence for each bypassed id. It asks all brokers, because a search for the coordinator would
// create __transaction_state.
func (o owners) findBypasses(ctx context.Context, ids []string) (found map[string]string, failure error) {
	found = map[string]string{}
	for some := range slices.Chunk(ids, 2000) {
		responses, err := o.brokers().Each(ctx, &kmsg.DescribeTransactionsRequest{TransactionalIDs: some})
		if err != nil {
			return found, brokerError(err)
		}
		for _, resp := range responses {
			for _, t := range resp.(*kmsg.DescribeTransactionsResponse).TransactionStates {
				evidence, err := o.bypassOf(t)
				found[t.TransactionalID] = cmp.Or(found[t.TransactionalID], evidence)
				failure = cmp.Or(failure, err)
			}
		}
	}
	return found, failure
}

// bypassOf returns the evidence in one broker's answer, or "".
func (o owners) bypassOf(t kmsg.DescribeTransactionsResponseTransactionState) (string, error) {
	started := time.UnixMilli(t.StartTimestamp)
	switch err := kerr.ErrorForCode(t.ErrorCode); {
	case errors.Is(err, kerr.NotCoordinator), errors.Is(err, kerr.TransactionalIDNotFound):
		return "", nil
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return "", errHiddenTxns
	case err != nil:
		return "", brokerError(err)
	case t.State == "Empty", !isOpen(t.State) && time.Since(started) > bypassShownFor:
		return "", nil
	}
	notes, err := o().TxnMoveNotes(t.TransactionalID)
	if err != nil {
		return "", err
	}
	producer := txn.Producer{ID: txn.ProducerID(t.ProducerID), Epoch: txn.Epoch(t.ProducerEpoch)}
	isFromBeforeTake := !isOpen(t.State) && producer == notes[t.TransactionalID].Former
	isStillOwn := o().Has(entity.Name{Kind: entity.Txn, ID: t.TransactionalID})
	if isFromBeforeTake || !isStillOwn {
		return "", nil
	}
	return fmt.Sprintf("producer %d began a transaction directly at the broker at %s", t.ProducerID, started.UTC().Format(time.RFC3339)), nil
}

package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// A producer bypasses kcoord if it uses one of kcoord's transactional ids at the broker's own coordinator. Only a transaction
// there proves a bypass, because kcoord itself initializes an id at the broker when it changes the id's owner.

// bypassShownFor applies when a producer has bypassed kcoord and run a transaction directly at the broker. Once that transaction
// has finished, kcoord reports it only until this much time has passed since its start.
const bypassShownFor = 10 * time.Minute

// BypassedAmong is like FindBypasses, but cheaper for many transactional ids. If it returns an error, the result may be
// incomplete.
func (in *Inspector) BypassedAmong(ctx context.Context, own []ListedTxn) (map[string]string, error) {
	b := in.Brokers()
	if b == nil || len(own) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
	defer cancel()
	listed, err := cluster.ListTransactions(ctx, b, kmsg.NewPtrListTransactionsRequest())
	isUsed := map[string]bool{}
	for _, l := range listed {
		isUsed[l.TransactionalID] = l.TransactionState != "Empty"
	}
	var ids []string
	for _, x := range own {
		if isUsed[x.TransactionalID] {
			ids = append(ids, x.TransactionalID)
		}
	}
	found, describeErr := in.FindBypasses(ctx, ids)
	return found, cmp.Or(topicinfo.Explain(err), describeErr)
}

// FindBypasses finds the transactional ids whose producers bypass kcoord, and returns the evidence for each. It asks all brokers
// instead of looking up the coordinator of each id, because a FindCoordinator request would make Kafka create
// __transaction_state.
func (in *Inspector) FindBypasses(ctx context.Context, ids []string) (found map[string]string, failure error) {
	found = map[string]string{}
	for some := range slices.Chunk(ids, 2000) {
		responses, err := in.Brokers().Each(ctx, &kmsg.DescribeTransactionsRequest{TransactionalIDs: some})
		if err != nil {
			return found, topicinfo.Explain(err)
		}
		for _, resp := range responses {
			for _, t := range resp.(*kmsg.DescribeTransactionsResponse).TransactionStates {
				evidence, err := in.bypassOf(t)
				found[t.TransactionalID] = cmp.Or(found[t.TransactionalID], evidence)
				failure = cmp.Or(failure, err)
			}
		}
	}
	return found, failure
}

// bypassOf checks one broker's description of a transactional id that kcoord owns. If a producer has bypassed kcoord and begun a
// transaction directly at that broker, bypassOf returns a message that says so. Otherwise it returns "".
func (in *Inspector) bypassOf(t kmsg.DescribeTransactionsResponseTransactionState) (string, error) {
	started := time.UnixMilli(t.StartTimestamp)
	switch err := kerr.ErrorForCode(t.ErrorCode); {
	case errors.Is(err, kerr.NotCoordinator), errors.Is(err, kerr.TransactionalIDNotFound):
		return "", nil
	case errors.Is(err, kerr.TransactionalIDAuthorizationFailed):
		return "", ErrHiddenTxns
	case err != nil:
		return "", topicinfo.Explain(err)
	case t.State == "Empty", !IsOpen(t.State) && time.Since(started) > bypassShownFor:
		return "", nil
	}
	notes, err := in.Node().TxnMoveNotes(t.TransactionalID)
	if err != nil {
		return "", err
	}
	producer := txn.Producer{ID: txn.ProducerID(t.ProducerID), Epoch: txn.Epoch(t.ProducerEpoch)}
	isFromBeforeTake := !IsOpen(t.State) && producer == notes[t.TransactionalID].Former
	isStillOwn := in.Node().Has(entity.Name{Kind: entity.Txn, ID: t.TransactionalID})
	if isFromBeforeTake || !isStillOwn {
		return "", nil
	}
	return fmt.Sprintf("producer %d began a transaction directly at the broker at %s", t.ProducerID, started.UTC().Format(time.RFC3339)), nil
}

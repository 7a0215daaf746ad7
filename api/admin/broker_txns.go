package admin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/entity"
)

// errHiddenTxns has Kafka's name for the error, by which kcoord txns take tells it from a failed request.
var errHiddenTxns = fmt.Errorf("kcoord's account may not see all transactional ids (%s): give it the right Describe on all transactional ids",
	kerr.TransactionalIDAuthorizationFailed.Message)

// checkNoHiddenTxns returns errHiddenTxns unless the account may describe an id that has no ACLs of its own. The broker
// leaves hidden ids out of its lists without an error.
func checkNoHiddenTxns(ctx context.Context, b cluster.Brokers) error {
	// Any broker checks the right. A search for the coordinator would create __transaction_state.
	id := rand.Text() + "-kcoord-check"
	found, err := cluster.LookUp(ctx, cluster.Broker(b, cluster.AnyBroker), entity.Txn, []string{id})
	if found[id].IsDenied() {
		return errHiddenTxns
	}
	return brokerError(err)
}

// addOpenAtBroker adds the oldest open transactions of the ids that the broker owns.
func (t *transactions) addOpenAtBroker(ctx context.Context, resp *adminpb.ListOpenTransactionsResponse, limit int) {
	listed, listErr := t.owners.brokerTxns(ctx, &adminpb.ListTransactionsRequest{States: []string{"Ongoing", "PrepareCommit", "PrepareAbort"}}, nil, nil)
	if errors.Is(listErr, cluster.ErrUnsupported) {
		listErr = errors.New("the broker cannot list its transactions: that needs Kafka 3.0 or later")
	}
	open, err := t.broker.describeOpen(ctx, listed)
	resp.BrokerTransactions, resp.BrokerTotal, resp.BrokerUnknown = open[:min(len(open), limit)], int32(len(open)), errorText(cmp.Or(listErr, err))
}

// describeOpen describes those of the broker's transactions that are still open, the oldest first. After an error, some are missing.
func (b *Broker) describeOpen(ctx context.Context, listed []*adminpb.ListedTransaction) (open []*adminpb.DescribedTransaction, err error) {
	var ids []string
	for _, l := range listed {
		if isOpen(l.State) {
			ids = append(ids, l.TransactionalId)
		}
	}
	if len(ids) == 0 { // kadm would describe all ids
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, b.timeout)
	defer cancel()
	described, err := b.client.DescribeTransactions(ctx, ids...)
	for _, x := range described {
		err = cmp.Or(err, x.Err)
		if x.Err != nil || !isOpen(x.State) {
			continue
		}
		d := &adminpb.DescribedTransaction{
			TransactionalId: validText(x.TxnID), Exists: true, AtBroker: true, State: x.State,
			ProducerId: x.ProducerID, ProducerEpoch: int32(x.ProducerEpoch), TimeoutMs: int64(x.TimeoutMillis),
		}
		if x.StartTimestamp > 0 {
			d.StartedMs = &x.StartTimestamp
			if x.State == "Ongoing" {
				d.DeadlineMs = new(x.StartTimestamp + d.TimeoutMs)
			}
		}
		for _, t := range x.Topics.Sorted() {
			if t.Topic == txn.OffsetsTopic {
				d.OffsetsPartitions = t.Partitions
			} else {
				d.Partitions = append(d.Partitions, &adminpb.TopicPartitions{Topic: t.Topic, Partitions: t.Partitions})
			}
		}
		open = append(open, d)
	}
	slices.SortFunc(open, func(a, b *adminpb.DescribedTransaction) int {
		return cmp.Or(cmp.Compare(a.GetStartedMs(), b.GetStartedMs()), cmp.Compare(a.TransactionalId, b.TransactionalId))
	})
	return open, brokerError(err)
}

package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
)

// addOpenAtBroker adds the oldest open transactions of the ids that the broker owns.
func (t *transactions) addOpenAtBroker(ctx context.Context, resp *adminpb.ListOpenTransactionsResponse, limit int) {
	listed, listErr := t.inspector.TxnsAtBroker(ctx, txn.List{LongerThan: -1, States: []string{"Ongoing", "PrepareCommit", "PrepareAbort"}}, nil)
	if errors.Is(listErr, cluster.ErrUnsupported) {
		listErr = errors.New("the broker cannot list its transactions: that needs Kafka 3.0 or later")
	}
	open, err := describeOpen(ctx, t.broker, inspect.OpenIDs(listed))
	resp.BrokerTransactions, resp.BrokerTotal, resp.BrokerUnknown = open[:min(len(open), limit)], int32(len(open)), errorText(cmp.Or(listErr, err))
}

// describeOpen describes those of the broker's transactions that are still open, the oldest first. After an error, the result may
// be incomplete.
func describeOpen(ctx context.Context, b *topicinfo.Client, ids []string) (open []*adminpb.DescribedTransaction, err error) {
	if len(ids) == 0 { // without ids, DescribeTxns would describe all of them
		return nil, nil
	}
	described, err := b.DescribeTxns(ctx, ids...)
	for _, x := range described {
		err = cmp.Or(err, topicinfo.Explain(x.Err))
		if x.Err != nil || !inspect.IsOpen(x.State) {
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
	return open, err
}

package offsets

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/cli/check"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/text/shell"
	"github.com/kcoord/kcoord/internal/wait"
)

// pendingWait limits how long an import waits for transactions. It is longer than the default transaction.timeout.ms
// plus the interval at which brokers abort transactions.
const pendingWait = 75 * time.Second

// pendingOffsets finds out which of the broker's groups have offsets that wait for an open transaction to end.
type pendingOffsets struct {
	broker *brokerClient
	until  time.Time // the deadline for open transactions to end; all groups share it
	// isQuiet is indexed by the partitions of __consumer_offsets. An element is true if its partition is known to have no open
	// transaction.
	isQuiet []bool
	// topics lists all partitions of the cluster. OffsetFetch must name them, because a request for all offsets omits the
	// partitions that have only a pending offset.
	topics []kmsg.OffsetFetchRequestTopic
}

func findPendingOffsets(ctx context.Context, b *brokerClient) (*pendingOffsets, error) {
	all, err := b.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, fmt.Errorf("cannot list the topics on %s: %s", b.address, check.ShortError(err))
	}
	p := &pendingOffsets{broker: b, until: time.Now().Add(pendingWait), isQuiet: make([]bool, len(all[txn.OffsetsTopic].Partitions))}
	for _, t := range all.Sorted() {
		p.topics = append(p.topics, kmsg.OffsetFetchRequestTopic{Topic: t.Topic, Partitions: t.Partitions.Numbers()})
	}
	if len(p.isQuiet) == 0 {
		return p, nil
	}
	set := kadm.TopicsSet{}
	set.Add(txn.OffsetsTopic, all[txn.OffsetsTopic].Partitions.Numbers()...)
	described, _ := b.DescribeProducers(ctx, set) // after an error, isQuiet stays false for the unanswered partitions, so await checks each of their groups
	for _, d := range described.SortedPartitions() {
		isOpen := func(p kadm.DescribedProducer) bool { return p.CurrentTxnStartOffset >= 0 }
		p.isQuiet[d.Partition] = d.Err == nil && !slices.ContainsFunc(d.ActiveProducers.Sorted(), isOpen)
	}
	return p, nil
}

// await waits until a group has no pending offsets. Otherwise the import could miss offsets that are about to be
// committed, and their records would be processed twice.
func (p *pendingOffsets) await(ctx context.Context, group string, progress *cli.Progress) error {
	if len(p.isQuiet) > 0 && p.isQuiet[coordinator.ShardOf(group, len(p.isQuiet))] {
		return nil
	}
	for hasWarned := false; ; hasWarned = true {
		switch isPending, err := p.isPending(ctx, group); {
		case err != nil:
			return fmt.Errorf("cannot read the offsets of group %q on %s: %s", group, p.broker.address, check.ShortError(err))
		case !isPending:
			return nil
		case time.Now().After(p.until):
			return cli.Refuse(fmt.Errorf("group %q has offsets in an open transaction on %s: let its producer end the transaction, then import again", group, p.broker.address))
		case !hasWarned:
			progress.Warn("group %q has offsets in an open transaction; waiting for its end", group)
		}
		if wait.Sleep(ctx, 100*time.Millisecond) != nil {
			return ctx.Err()
		}
	}
}

func (p *pendingOffsets) isPending(ctx context.Context, group string) (bool, error) {
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.Topics, req.RequireStable = group, p.topics, true
	resp, err := req.RequestWith(ctx, p.broker.raw)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if errors.Is(err, kerr.GroupIDNotFound) {
		return false, nil
	}
	return err == nil && slices.ContainsFunc(resp.Topics, func(t kmsg.OffsetFetchResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.OffsetFetchResponseTopicPartition) bool {
			return p.ErrorCode == kerr.UnstableOffsetCommit.Code
		})
	}), err
}

// refuseOpenTransactions fails if kcoord has an open transaction. An export would not copy the pending offsets of that
// transaction to the broker. Also, no coordinator would end the transaction after kcoord is removed.
func refuseOpenTransactions(ctx context.Context, api cli.API) error {
	listed, err := api.ListTransactions(ctx, &adminpb.ListTransactionsRequest{States: []string{"Ongoing", "PrepareCommit", "PrepareAbort"}})
	if err != nil || len(listed.GetTransactions()) == 0 {
		return err
	}
	id := listed.GetTransactions()[0].GetTransactionalId()
	return cli.Refuse(fmt.Errorf("transactional id %q has an open transaction, which could block read_committed consumers forever: stop its producer, or run `%s` and wait until the id has moved",
		id, shell.Command("kcoord txns give-back %s", shell.Pattern(id))))
}

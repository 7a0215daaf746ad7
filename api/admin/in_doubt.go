package admin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// StateInDoubt is the state of a transaction in doubt. Such a transaction is open, but kcoord's log may lack the decision to commit
// or abort it, as after a restore from a backup.
const StateInDoubt = "InDoubt"

const (
	doubtAbortAdvice = "Do not abort if the commit has succeeded, or is in a checkpoint of Flink. " +
		"The application would never write these records again."
	doubtCommitAdvice = "Commit only if the commit has succeeded, or is in a checkpoint of Flink. " +
		"Its offsets for kcoord's groups are lost, so its input may be processed again."
)

// ListInDoubt lists the transactions in doubt: open transactions whose decision to commit or abort may have been lost in a
// restore from a backup.
func (t *transactions) ListInDoubt(ctx context.Context, _ *adminpb.ListInDoubtRequest) (*adminpb.ListInDoubtResponse, error) {
	node := t.inspector.Node()
	if node == nil {
		return nil, inspect.Status(coordinator.ErrNotCoordinator)
	}
	incomplete := t.searchDoubts(ctx, node.Doubts())
	plans := doubtPlans(node.Doubts().InDoubt(), false)
	t.addRecords(ctx, plans...)
	return &adminpb.ListInDoubtResponse{Transactions: plans, Incomplete: errorText(incomplete)}, nil
}

// searchDoubts searches for more transactions in doubt: open transactions whose decision a restore may have lost. It uses at most
// half of the time until the context's deadline. So even if a broker is slow, the caller has time to report the transactions that
// were found earlier.
func (t *transactions) searchDoubts(ctx context.Context, doubts coordinator.Doubts) error {
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	err := t.hanging.SearchDoubts(ctx, doubts)
	if err != nil && ctx.Err() != nil {
		return errors.New("the brokers have not answered in time")
	}
	return err
}

// storedDoubts returns the known transactions in doubt, which are open transactions whose decision a restore may have lost. It
// filters them by transactional id unless id is empty, and by producer id unless producer is nil.
func (t *transactions) storedDoubts(id string, producer *int64) []coordinator.InDoubt {
	node := t.inspector.Node()
	if node == nil {
		return nil
	}
	return slices.DeleteFunc(node.Doubts().InDoubt(), func(x coordinator.InDoubt) bool {
		return id != "" && id != x.TransactionalID || producer != nil && *producer != int64(x.Producer.ID)
	})
}

// selectDoubts finds the transaction in doubt that a transactional id or a producer id identifies. A transaction is in doubt if a
// restore may have lost its decision. selectDoubts fails if the arguments are ambiguous. If nothing matches, it returns an empty
// result if id is set, and an error if only producer is set.
func (t *transactions) selectDoubts(ctx context.Context, id string, producer *int64) ([]coordinator.InDoubt, error) {
	if id != "" && len(t.storedDoubts(id, producer)) == 0 {
		return nil, nil
	}
	var incomplete error
	if node := t.inspector.Node(); node != nil {
		incomplete = t.searchDoubts(ctx, node.Doubts())
	}
	doubts := t.storedDoubts(id, producer)
	switch {
	case len(doubts) == 0 && id == "" && incomplete != nil:
		return nil, status.Errorf(codes.Unavailable, "kcoord cannot tell whether producer id %d has a transaction in doubt: %v", *producer, incomplete)
	case len(doubts) == 0 && id == "":
		return nil, status.Errorf(codes.NotFound, "producer id %d has no transaction in doubt", *producer)
	case len(doubts) == 0, producer != nil:
		return doubts, nil
	case len(doubts) > 1:
		return nil, status.Errorf(codes.FailedPrecondition, "transactional id %q has several transactions in doubt: add a --producer-id from kcoord txns in-doubt", id)
	}
	switch _, x, err := t.describe(ctx, id); {
	case err == nil && x.Producer.ID == doubts[0].Producer.ID:
		return doubts, nil
	case x.Status == "Ongoing":
		return nil, status.Errorf(codes.FailedPrecondition,
			"transactional id %q has two open transactions: add --producer-id %d for the one in doubt, or --producer-id %d --producer-epoch %d for the ongoing one",
			id, doubts[0].Producer.ID, x.Producer.ID, x.Producer.Epoch)
	}
	// Do not guess. The transactional id may have a new producer that has just ended a transaction, and the caller may mean that
	// transaction rather than the one in doubt.
	return nil, status.Errorf(codes.FailedPrecondition,
		"transactional id %q may have a new producer: add --producer-id %d for its transaction in doubt", id, doubts[0].Producer.ID)
}

func doubtPlans(doubts []coordinator.InDoubt, commit bool) (plans []*adminpb.AbortPlan) {
	for _, x := range doubts {
		p := &adminpb.AbortPlan{
			TransactionalId: validText(x.TransactionalID), ProducerId: int64(x.Producer.ID), ProducerEpoch: int32(x.Producer.Epoch), State: StateInDoubt,
			MayBeCommit: x.MayBeCommit, Note: "its records are discarded", Advice: doubtAbortAdvice,
		}
		if commit {
			p.Note, p.Advice = "read_committed consumers get its records", doubtCommitAdvice
		}
		for _, topic := range x.Topics {
			p.Partitions = append(p.Partitions, &adminpb.TopicPartitions{Topic: topic.Name, Partitions: slices.Clone(topic.Partitions)})
		}
		plans = append(plans, p)
	}
	return plans
}

func (t *transactions) endDoubt(ctx context.Context, plan *adminpb.AbortPlan, commit bool) (err error) {
	node := t.inspector.Node()
	if node == nil {
		return inspect.Status(coordinator.ErrNotCoordinator)
	}
	var x coordinator.InDoubt
	isDecided := false
	if doubts := t.storedDoubts("", &plan.ProducerId); len(doubts) > 0 {
		x = doubts[0]
		x.Topics = topicsOfPlan(plan)
		if isDecided, err = node.Doubts().Decide(x, commit); err != nil {
			return inspect.Status(err)
		}
	}
	if !isDecided {
		return status.Errorf(codes.FailedPrecondition, "the transaction of producer id %d was not %s, because it has changed or ended since the plan: see kcoord txns in-doubt",
			plan.GetProducerId(), outcome(commit))
	}
	if x.TransactionalID != "" { // add an event to the id's history; the decision stands even if that fails
		_, _ = inspect.AskTxn[txn.Result](ctx, t.coordinator,
			txn.DoubtEnded{Client: caller(ctx), User: userOf(ctx), TransactionalID: x.TransactionalID, Producer: x.Producer, Commit: commit})
	}
	return nil
}

// listWithDoubts lists kcoord's transactional ids, and the transactions in doubt that match the same filter. The shards know only
// Kafka's states, so they list a transaction in doubt as Ongoing.
func (t *transactions) listWithDoubts(ctx context.Context, filter txn.List) ([]inspect.ListedTxn, []*adminpb.AbortPlan, error) {
	wanted := filter.States
	isWanted := func(state string) bool { return len(wanted) == 0 || slices.Contains(wanted, state) }
	filter.States = slices.Clone(wanted)
	for i, state := range wanted {
		if state == StateInDoubt {
			filter.States[i] = "Ongoing"
		}
	}
	listed, err := inspect.ListTxns(ctx, t.coordinator, filter)
	isInDoubt := map[int64]bool{}
	var matching []coordinator.InDoubt
	for _, x := range t.storedDoubts("", nil) {
		id := int64(x.Producer.ID)
		isInDoubt[id] = true
		if isWanted(StateInDoubt) && (len(filter.ProducerIDs) == 0 || slices.Contains(filter.ProducerIDs, id)) &&
			(filter.Pattern == nil || filter.Pattern.MatchString(x.TransactionalID)) {
			matching = append(matching, x)
		}
	}
	for i := range listed {
		if isInDoubt[listed[i].ProducerID] {
			listed[i].TransactionState = StateInDoubt
		}
	}
	listed = slices.DeleteFunc(listed, func(l inspect.ListedTxn) bool { return !isWanted(l.TransactionState) })
	return listed, doubtPlans(matching, false), err
}

// describeDoubts adds the transactions in doubt to the description of their id, because the id's record does not show them.
func (t *transactions) describeDoubts(d *adminpb.DescribedTransaction) {
	if d.TransactionalId == "" { // the transactions of unknown ids belong to no description
		return
	}
	d.InDoubt = doubtPlans(t.storedDoubts(d.TransactionalId, nil), false)
	for _, p := range d.InDoubt {
		d.Pending = cmp.Or(d.Pending, "your decision about a transaction in doubt")
		if d.Exists && p.ProducerId == d.ProducerId {
			d.State, d.Partitions, d.StartedMs = StateInDoubt, p.Partitions, nil // the record has the time of the fence, not of the start
		}
	}
}

package compare

import (
	"slices"

	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// holdingOffsets sets the field Commit if the debt belongs to a logged commit. The debt then holds back that commit's offsets.
func (c *Comparison) holdingOffsets(d debt) (debt, error) {
	if !d.isCommit() || len(d.Topics) == 0 {
		return d, nil
	}
	all, err := shards.Ask[[]txn.Committing](c.o.Shards.Of(d.TransactionalID), txn.Request(txn.ListCommitting{}))
	if i := slices.IndexFunc(all, func(commit txn.Committing) bool { return commit.TransactionalID == d.TransactionalID }); i >= 0 {
		d.Commit = &all[i]
	}
	return d, err
}

// awaitedOutputs returns the partitions of a debt whose markers must be written before the commit's offsets reach the
// brokers. They count for transaction.max.timeout.ms, because a deleted topic would hold the offsets forever.
func (c *Comparison) awaitedOutputs(d debt) txn.Topics {
	if d.Commit == nil || d.Kind == debtInDoubt || c.isOlder(d, c.o.Config().MaxTimeout) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(d.Topics), func(t txn.Topic) bool { return t.Name == txn.BrokerOffsetsTopic })
}

// OwedCommit is a commit that lacks the markers of missing partitions.
type OwedCommit struct {
	txn.Committing
	Partitions []string // such as "orders-0"
}

// OwedCommits returns the commits that the mirror must still wait for.
func (c *Comparison) OwedCommits() (owed []OwedCommit) {
	for _, d := range c.debts.all(debtDue, debtRestored) {
		if outputs := c.awaitedOutputs(d); len(outputs) > 0 {
			owed = append(owed, OwedCommit{*d.Commit, partitionNames(outputs)})
		}
	}
	return owed
}

// MissingOutputs implements that function of marker.Options.
func (c *Comparison) MissingOutputs(a txn.Attempt) (partitions []string) {
	for _, d := range c.debts.of(a.Producer.ID) {
		// Retiring a producer id gives its commit a new time. No later transaction has that id.
		if d.Commit != nil && (d.Commit.Decided.UnixMilli() == a.Decided.UnixMilli() || a.Producer.Epoch.Fences()) {
			partitions = append(partitions, partitionNames(c.awaitedOutputs(d))...)
		}
	}
	return partitions
}

// holdsOwnOffsets reports whether a debt's marker for the brokers' __consumer_offsets must still wait for the outputs.
func (c *Comparison) holdsOwnOffsets(d debt) bool {
	if d.Kind != debtDue || d.Commit == nil {
		return false
	}
	return len(c.MissingOutputs(txn.Attempt{Producer: txn.Producer{ID: d.Producer.ID, Epoch: d.Latest}, Decided: d.Commit.Decided})) > 0
}

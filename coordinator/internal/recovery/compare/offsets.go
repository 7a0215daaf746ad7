package compare

import (
	"slices"

	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// holdingOffsets returns m with the field Commit set, if the transaction log shows that m's transaction is being committed.
// Commit holds back the transaction's offsets: they must not reach the brokers until the marker m is written.
func (c *Comparison) holdingOffsets(m unwrittenMarker) (unwrittenMarker, error) {
	if !m.isCommit() || len(m.Topics) == 0 {
		return m, nil
	}
	all, err := shards.Ask[[]txn.Committing](c.o.Shards.Of(m.TransactionalID), txn.Request(txn.ListCommitting{}))
	if i := slices.IndexFunc(all, func(commit txn.Committing) bool { return commit.TransactionalID == m.TransactionalID }); i >= 0 {
		m.Commit = &all[i]
	}
	return m, err
}

// awaitedOutputs returns the partitions for which the offsets of a committed transaction must wait. The offsets may reach the
// brokers only after the stored marker m was written to these partitions. The wait ends after transaction.max.timeout.ms, because
// a deleted topic would hold the offsets back forever.
func (c *Comparison) awaitedOutputs(m unwrittenMarker) txn.Topics {
	if m.Commit == nil || m.Kind == markerInDoubt || c.isOlder(m, c.o.Config().MaxTimeout) {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(m.Topics), func(t txn.Topic) bool { return t.Name == txn.BrokerOffsetsTopic })
}

// UnmarkedCommit is a committed transaction whose markers are not all written, because the brokers no longer list some of its
// partitions.
type UnmarkedCommit struct {
	txn.Committing
	Partitions []string // such as "orders-0"
}

// UnmarkedCommits returns the committed transactions that still lack markers in missing partitions. kcoord must not copy their
// offsets to the brokers yet.
func (c *Comparison) UnmarkedCommits() (commits []UnmarkedCommit) {
	for _, m := range c.unwritten.all(markerDue, markerRestored) {
		if outputs := c.awaitedOutputs(m); len(outputs) > 0 {
			commits = append(commits, UnmarkedCommit{*m.Commit, partitionNames(outputs)})
		}
	}
	return commits
}

// MissingOutputs implements marker.Options.MissingOutputs.
func (c *Comparison) MissingOutputs(a txn.Attempt) (partitions []string) {
	for _, m := range c.unwritten.of(a.Producer.ID) {
		// Match the stored commit with the attempt by the time of the decision. Retiring a producer id changes that time. So for
		// a retired id, accept any of its commits. This is safe because no later transaction can use the id.
		if m.Commit != nil && (m.Commit.Decided.UnixMilli() == a.Decided.UnixMilli() || a.Producer.Epoch.Fences()) {
			partitions = append(partitions, partitionNames(c.awaitedOutputs(m))...)
		}
	}
	return partitions
}

// holdsOwnOffsets reports whether a stored marker for the brokers' __consumer_offsets must wait, because the transaction's other
// partitions still lack their markers.
func (c *Comparison) holdsOwnOffsets(m unwrittenMarker) bool {
	if m.Kind != markerDue || m.Commit == nil {
		return false
	}
	return len(c.MissingOutputs(txn.Attempt{Producer: txn.Producer{ID: m.Producer.ID, Epoch: m.Latest}, Decided: m.Commit.Decided})) > 0
}

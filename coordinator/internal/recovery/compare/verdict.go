package compare

import (
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// afterRestore returns the request that retires the producer id after a restore, when kcoord's log may lack some of the id's
// transactions. An open transaction in a partition gets a marker only if the log contains its commit or abort. Any other open
// transaction may have been committed, so it is left in doubt.
func (e *evidence) afterRestore() txn.Retire {
	r := txn.Retire{TransactionalID: e.logged.TransactionalID, ProducerID: e.logged.Producer.ID, Skipped: e.missing}
	var marked []txn.Topic
	for _, p := range e.seen {
		switch {
		case !p.IsOpen, e.unmarked.Has(p.Topic, p.Partition):
		case e.isDecided(p):
			marked = append(marked, topicOf(p))
		default:
			r.InDoubt = append(r.InDoubt, topicOf(p))
		}
	}
	r.InDoubt = append(r.InDoubt, e.unseen...)
	if e.status() == state.PrepareCommit {
		// Skip only partitions at the brokers. kcoord's groups can safely get the marker: they were restored from the same backup
		// as the transaction, so they cannot hold offsets of a later transaction.
		r.Skipped = atBrokers(e.logged.Topics).Without(state.TopicsOf(marked...))
	}
	return r
}

// isDecided reports whether the open transaction in a partition is certainly the one whose commit or abort kcoord's log has
// recorded.
func (e *evidence) isDecided(p marker.PartitionState) bool {
	if !e.status().Preparing() || !e.isLogged(p) {
		return false
	}
	if p.Epoch < e.logged.Latest {
		return true // the partition lacks the logged decision's marker, which would have raised its epoch, so it holds no later transaction
	}
	// In transaction version 1, the producer's next transaction has the same epoch as the logged one. But it begins only after a
	// marker. So the open transaction is certainly the logged one only if the partition has no marker of this producer yet.
	return p.Epoch == e.logged.Producer.Epoch && e.logged.Version < 2 && p.CoordinatorEpoch < 0
}

// mayHaveEndedPartly reports whether some partition may already have the marker of an open transaction. In transaction version 1,
// all transactions of a producer share an epoch, so the marker of an earlier transaction looks the same.
func (e *evidence) mayHaveEndedPartly() bool {
	return mayHaveMarker(e.seen) || e.status() == state.Ongoing && e.logged.Version < 2 && e.some(func(p marker.PartitionState) bool {
		return !p.IsOpen && p.Epoch == e.logged.Producer.Epoch && e.isLogged(p)
	})
}

// atBrokers returns the partitions that are at the brokers. It leaves out the partitions of __consumer_offsets, which stand for
// kcoord's shards of groups.
func atBrokers(topics txn.Topics) (kept txn.Topics) {
	for _, t := range topics {
		if t.Name != txn.OffsetsTopic {
			kept = append(kept, t)
		}
	}
	return kept
}

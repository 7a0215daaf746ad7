package compare

import (
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// afterRestore returns the request that retires the producer id, for a log that may lack some of its transactions. Open
// records get a marker only if the log has their decision. All others may have been committed, so they are left in doubt.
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
		// The groups were restored together with the transaction, so they hold no later one.
		r.Skipped = atBrokers(e.logged.Topics).Without(state.TopicsOf(marked...))
	}
	return r
}

// isDecided reports whether the open records of a partition certainly belong to the logged decision.
func (e *evidence) isDecided(p marker.PartitionState) bool {
	if !e.status().Preparing() || !e.isLogged(p) {
		return false
	}
	if p.Epoch < e.logged.Latest {
		return true // its marker would have raised the epoch
	}
	// In version 1, the next transaction has the same epoch. But it begins only after a marker.
	return p.Epoch == e.logged.Producer.Epoch && e.logged.Version < 2 && p.CoordinatorEpoch < 0
}

// mayHaveEndedPartly reports whether a partition may already have the marker of an open transaction. Version 1 keeps the epoch,
// so the marker of an earlier transaction looks the same.
func (e *evidence) mayHaveEndedPartly() bool {
	return mayHaveMarker(e.seen) || e.status() == state.Ongoing && e.logged.Version < 2 && e.some(func(p marker.PartitionState) bool {
		return !p.IsOpen && p.Epoch == e.logged.Producer.Epoch && e.isLogged(p)
	})
}

// atBrokers returns the partitions without the shards of groups.
func atBrokers(topics txn.Topics) (kept txn.Topics) {
	for _, t := range topics {
		if t.Name != txn.OffsetsTopic {
			kept = append(kept, t)
		}
	}
	return kept
}

package compare

import (
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// verdict describes the transaction that is open in a partition.
type verdict uint8

const (
	decided   verdict = iota // the log has its decision
	undecided                // neither the log nor the brokers show a decision
	inDoubt                  // it may have been committed
)

// afterRestore returns the request that ends the producer's transactions, for a log that may lack some of them. If
// keepUndecided is true, transactions without a known decision are left in doubt. Otherwise they are aborted.
func (e *evidence) afterRestore(keepUndecided bool) txn.Retire {
	r := txn.Retire{TransactionalID: e.logged.TransactionalID, ProducerID: e.logged.Producer.ID, Skipped: e.missing}
	var marked []txn.Topic
	latest, mayHaveEnded := e.latestEpoch(), e.mayHaveEnded()
	for _, p := range e.seen {
		if !p.IsOpen || e.owed.Has(p.Topic, p.Partition) {
			continue
		}
		switch v := e.judge(p, latest, mayHaveEnded); {
		case v == decided:
			marked = append(marked, topicOf(p))
		case v == inDoubt, keepUndecided:
			r.InDoubt = append(r.InDoubt, topicOf(p))
		default:
			r.Topics = append(r.Topics, topicOf(p))
		}
	}
	isCommit := e.status() == state.PrepareCommit
	if isCommit || keepUndecided {
		r.InDoubt = append(r.InDoubt, e.unseen...)
	}
	if isCommit {
		// The groups were restored together with the transaction, so they hold no later one.
		r.Skipped = atBrokers(e.logged.Topics).Without(state.TopicsOf(marked...))
	}
	return r
}

func (e *evidence) judge(p marker.PartitionState, latest txn.Epoch, mayHaveEnded bool) verdict {
	isDecided := e.status().Preparing() && e.isLogged(p)
	mayBeSame := p.Epoch == e.logged.Producer.Epoch
	switch {
	case isDecided && p.Epoch < e.logged.Latest:
		return decided // its marker would have raised the epoch
	case isDecided && mayBeSame && e.logged.Version < 2 && p.CoordinatorEpoch < 0:
		return decided // a later transaction begins only after a marker
	case isDecided && mayBeSame && e.logged.Version < 2 && e.status() == state.PrepareCommit:
		return inDoubt // in version 1, the next transaction has the same epoch
	case e.wasExamined(), e.doubtful.Has(p.Topic, p.Partition):
		return inDoubt
	case p.Epoch < latest, mayHaveEnded && mayBeSame && e.isLogged(p):
		return inDoubt // other partitions may have a marker, and brokers do not say which kind
	case len(e.missing) > 0, e.isAnyOffline:
		return inDoubt // such a partition may have the only marker, because the transaction may have begun or grown after the backup
	}
	return undecided
}

// mayHaveEnded reports whether a partition may have the marker of a transaction that the log shows as ongoing. In version
// 1, that marker looks like the one of an earlier transaction.
func (e *evidence) mayHaveEnded() bool {
	if e.status() != state.Ongoing {
		return false
	}
	return e.some(func(p marker.PartitionState) bool {
		mayBePart := p.HasRecords || (e.logged.Version < 2 && e.isLogged(p))
		return !p.IsOpen && p.Epoch == e.logged.Producer.Epoch && mayBePart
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

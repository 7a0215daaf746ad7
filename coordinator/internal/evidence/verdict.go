package evidence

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

// AfterRestore returns the request that ends the producer's transactions, for a log that may lack some of them. If
// keepUndecided is true, transactions without a known decision are left in doubt. Otherwise they are aborted.
func (c *Case) AfterRestore(keepUndecided bool) txn.Retire {
	r := txn.Retire{TransactionalID: c.Logged.TransactionalID, ProducerID: c.Logged.Producer.ID}
	var marked []txn.Topic
	latest, hasEnded := c.LatestEpoch(), c.hasEnded()
	for _, p := range c.Seen {
		if !p.IsOpen {
			continue
		}
		switch v := c.judge(p, latest, hasEnded); {
		case v == decided:
			marked = append(marked, topicOf(p))
		case v == inDoubt, keepUndecided:
			r.InDoubt = append(r.InDoubt, topicOf(p))
		default:
			r.Topics = append(r.Topics, topicOf(p))
		}
	}
	isCommit := c.status() == state.PrepareCommit
	if isCommit || keepUndecided {
		r.InDoubt = append(r.InDoubt, c.Unseen...)
	}
	if isCommit {
		// The groups were restored together with the transaction, so they hold no later one.
		r.Skipped = AtBrokers(c.Logged.Topics).Without(state.TopicsOf(marked...))
	}
	return r
}

func (c *Case) judge(p marker.PartitionState, latest txn.Epoch, hasEnded bool) verdict {
	isDecided := c.status().Preparing() && c.isLogged(p)
	mayBeSame := p.Epoch == c.Logged.Producer.Epoch
	switch {
	case isDecided && p.Epoch < c.Logged.Latest:
		return decided // its marker would have raised the epoch
	case isDecided && mayBeSame && c.Logged.Version < 2 && p.CoordinatorEpoch < 0 && !c.looksNewer(p):
		return decided // a later transaction begins only after a marker
	case isDecided && mayBeSame && c.Logged.Version < 2 && c.status() == state.PrepareCommit:
		return inDoubt // in version 1, the next transaction has the same epoch
	case c.WasExamined():
		return inDoubt
	case p.Epoch < latest, hasEnded && mayBeSame && c.isLogged(p):
		return inDoubt // other partitions have a marker, but brokers do not say which kind
	}
	return undecided
}

// hasEnded reports whether a partition got a marker while the log shows the transaction as ongoing.
func (c *Case) hasEnded() bool {
	return c.status() == state.Ongoing && c.some(func(p marker.PartitionState) bool {
		return !p.IsOpen && p.Last.After(c.Logged.Updated)
	})
}

// AtBrokers returns the partitions without the shards of groups.
func AtBrokers(topics txn.Topics) (kept txn.Topics) {
	for _, t := range topics {
		if t.Name != txn.OffsetsTopic {
			kept = append(kept, t)
		}
	}
	return kept
}

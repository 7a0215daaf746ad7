package compare

import (
	"slices"

	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// evidence contains the facts about one transactional id.
type evidence struct {
	logged txn.Explanation
	seen   []marker.PartitionState
	// unseen are those partitions of the logged transaction for which no broker has described the producers.
	unseen txn.Topics
	// missing are the partitions of the logged transaction that the brokers did not list.
	missing txn.Topics
	// unmarked are the partitions that still await the marker of an earlier transaction.
	unmarked txn.Topics
}

func (e *evidence) status() state.Status {
	s, _ := state.StatusOf(e.logged.Status)
	return s
}

func (e *evidence) some(matches func(marker.PartitionState) bool) bool {
	return slices.ContainsFunc(e.seen, matches)
}

func (e *evidence) isLogged(p marker.PartitionState) bool {
	return e.logged.Topics.Has(p.Topic, p.Partition)
}

// latestEpoch returns the highest epoch that a partition has seen.
func (e *evidence) latestEpoch() txn.Epoch {
	latest := state.NoEpoch
	for _, p := range e.seen {
		latest = max(latest, p.Epoch)
	}
	return latest
}

// provesRestore reports whether a partition has seen a producer epoch that kcoord's log cannot have given out. That proves that
// the log was restored.
//
// The epoch right after the logged one needs more care. In transaction version 1, the markers of an abort may carry that epoch.
// After a downgrade, the logged record no longer shows whether they did. So that epoch proves a restore only if the producer has
// written records to the partition in that epoch.
func (e *evidence) provesRestore() bool {
	mayBeAbort := e.logged.Version == 0 && e.status() != state.Empty
	return e.some(func(p marker.PartitionState) bool {
		return p.Epoch > e.logged.Latest && (!mayBeAbort || p.HasRecords || p.Epoch-1 > e.logged.Producer.Epoch)
	})
}

// endedEpoch reports whether the markers of the logged abort raised the producer epoch, although the record in kcoord's log does
// not show that.
func (e *evidence) endedEpoch() bool {
	return e.status().Aborted() && e.latestEpoch() > e.logged.Latest && !e.provesRestore()
}

// suggestsRestore reports whether the log may lack transactions of this producer. A true result says nothing about other
// producers, unless provesRestore is also true.
func (e *evidence) suggestsRestore() bool {
	if len(e.unexplained()) > 0 {
		return true
	}
	if e.latestEpoch() > e.logged.Latest {
		return !e.endedEpoch()
	}
	return e.status() == state.PrepareCommit && e.logged.Version >= 2 && e.some(func(p marker.PartitionState) bool {
		return p.IsOpen && p.Epoch == e.logged.Latest // the next transaction has begun
	})
}

// wasExamined reports whether an earlier comparison with the brokers has retired the producer id. If so, kcoord has no decision
// left to apply, so an operator must commit or abort any transaction of that producer that is still open.
func (e *evidence) wasExamined() bool {
	return e.logged.Producer.Epoch.Fences() && e.status() != state.Empty
}

// unlogged returns the partitions in which the producer has an open transaction, although kcoord's log does not list them.
func (e *evidence) unlogged() txn.Topics {
	var topics []txn.Topic
	for _, p := range e.seen {
		if p.IsOpen && !e.isLogged(p) && !e.unmarked.Has(p.Topic, p.Partition) {
			topics = append(topics, topicOf(p))
		}
	}
	return state.TopicsOf(topics...)
}

// unexplained returns the unlogged partitions in which the log expects no late record. Their records may belong to a commit that the
// log has lost.
func (e *evidence) unexplained() txn.Topics { return e.unlogged().Without(e.logged.Watched) }

func topicOf(p marker.PartitionState) txn.Topic {
	return txn.Topic{Name: p.Topic, Partitions: []int32{p.Partition}}
}

// partitionsOf returns the partitions that have state for a producer, and those in which the producer's transaction is open.
func partitionsOf(seen []marker.PartitionState) (known, open txn.Topics) {
	for _, p := range seen {
		known = append(known, topicOf(p))
		if p.IsOpen {
			open = append(open, topicOf(p))
		}
	}
	return state.TopicsOf(known...), state.TopicsOf(open...)
}

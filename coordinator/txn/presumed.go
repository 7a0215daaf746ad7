package txn

import (
	"slices"

	"github.com/kcoord/kcoord/coordinator/txn/state"
)

// A producer that commits offsets nearly always uses the same groups in its next transaction. So the first record of a transaction
// also lists the shards of groups that the producer's previous commit had. Adding such a presumed partition needs no record, and
// so no sync. Until the producer adds it, the partition accepts no offsets, shows in no description, and gets no marker.
//
// Only memory knows whether the producer has added a presumed partition. Once the shard has read its log again, as after a restart,
// an election or a restore, the partition counts as added, because it may hold acknowledged offsets. Its marker changes nothing
// if it has none. The record is an ordinary one of Kafka, so earlier releases read it in the same way.
//
// Partitions at the brokers are never presumed. After a restore, kcoord compares the logged ones with the brokers to recognize a
// partial commit or a lost decision. A partition that was perhaps added would spoil that evidence. It could also accept a late
// record, or delay the transaction's end while it is offline.

// groupShards returns the partitions in topics that stand for kcoord's shards of groups.
func groupShards(topics Topics) Topics {
	if i := slices.IndexFunc(topics, func(t Topic) bool { return !isAtBroker(t) }); i >= 0 {
		return Topics{topics[i]}
	}
	return nil
}

// withoutPresumed returns the id's transaction t with only the partitions that count as added.
func (e *entry) withoutPresumed(t *state.Txn) *state.Txn {
	if len(e.presumed) == 0 {
		return t
	}
	n := *t
	n.Topics = t.Topics.Without(e.presumed)
	return &n
}

// trackPresumed forgets the presumed partitions when a transaction ends, and the previous commit's shards when its producer has
// used them or was replaced. It is called with each new state t of a transactional id. t is nil if the id has no state in memory.
func (e *entry) trackPresumed(t *state.Txn) {
	if t == nil || t.Status != state.Ongoing {
		e.presumed = nil
	}
	if t == nil || t.Status != state.PrepareCommit && t.Status != state.CompleteCommit {
		e.committedShards = nil
	}
}

// Package restored compares the names of a restored or recovered log with the brokers, before kcoord serves them. Since
// the log ended, a name may have been given back, and a group's offsets may have been reset.
//
// # The mark
//
// The first start after a restore logs a move with the phase ownership.Restored for every name, before any shard opens.
// It replaces unfinished moves, because their phases would act on facts that are out of date. From then on a restored
// name is a name that is being moved: its requests wait, the mirror leaves it alone, and a crash or a failover resumes
// the phase. The driver works on a limited number of these names, and on each name that a client asks for.
//
// # The comparison
//
// The first line that applies decides:
//
//	the name is in quarantine                                      it stays held until it can be read
//	a move had deleted the name, or had not stored it yet          the broker keeps it
//	the mirror had found a bypass                                  the log counts, unless the broker's offsets were lowered since
//	the group has members or pending offsets at the broker         the broker keeps it
//	a client had committed at the broker before the log ended      the lower offsets count
//	the broker has offsets that are newer than the log             kcoord continues from them
//	the broker has the transactional id, and not from a take       the broker keeps it
//	otherwise                                                      the log counts
//
// The mirror's note gives the order: an offset at the broker that the note lacks was written later. If it is lower than the
// restored one, it always counts. If it is higher, it may come from a bypass, so it counts only if its commit time is also
// after the end of the log. A lower offset that the note has is a lagging copy only if it has the time of the noted write.
// Otherwise it counts as a reset. An offset that the broker lacks stays, because it may have expired there.
// When a quorum undoes a downgrade, its log is the latest one, so offsets that the note has are always lagging copies.
//
// The phase is safe to repeat: each of its steps leads to the same decision.
package restored

// Package restored compares the names (groups and transactional ids) of a restored or recovered log with the brokers, before
// kcoord serves them. Since the log ended, a name may have been given back to the broker, and a group's offsets may have been
// reset.
//
// # The mark
//
// The first start after a restore logs a move with the phase ownership.Restored for every name, before any shard opens.
// This move replaces unfinished ones, because their phases would act on facts that are out of date. From then on a restored
// name is a name that is being moved: its requests wait, the mirror leaves it alone, and a crash or a failover resumes
// the phase. kcoord compares a limited number of these names at a time, plus each name that a client asks for.
//
// # The comparison
//
// The first line that applies decides:
//
//	the name is in quarantine                                      it stays held until it can be read
//	a move had deleted the name, or had not stored it yet          the broker keeps it
//	the mirror had found a client that bypasses kcoord             the log counts, unless the broker's offsets were lowered since
//	the group has members or pending offsets at the broker         the broker keeps it
//	a client had committed at the broker before the log ended      the lower offsets count
//	the broker has offsets that are newer than the log             kcoord continues from them
//	the broker has the transactional id, not left over by a take   the broker keeps it
//	otherwise                                                      the log counts
//
// For each group, the mirror keeps a record of the offsets that it has copied to the broker. That record shows which offsets are
// newer:
//
//   - An offset at the broker that the record lacks was written later than the record. If it is lower than the restored offset,
//     it always counts. A higher one may come from a bypass, so it counts only if its commit time is after the end of the log.
//   - A lower offset that the record lists is a lagging copy if its commit time matches the mirror's write. With any other time,
//     it counts as a reset.
//   - A restored offset that the broker lacks stays, because it may have expired there.
//
// When a quorum undoes a downgrade, its log is the latest one. The offsets that the record lists are then always lagging copies.
//
// The phase is safe to repeat: each of its steps leads to the same decision.
package restored

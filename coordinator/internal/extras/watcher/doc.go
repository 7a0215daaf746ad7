// Package watcher follows the groups that the broker owns. It keeps their offsets and members in memory, and adds their
// events and samples to the history. It only reads from the brokers.
//
// # Terms
//
//	session     everything in memory, from one load of the stored state until a failure
//	copy        the watcher's state of one group (type group); "the mirror's copy" is kcoord's own group at the broker
//	step        one change of a copy, usually the records of one request; a quiet step writes no events
//	draft       the event of a step, before it has its author and its final kind
//	note        a request that kcoord has forwarded or sent to the broker; it names the author of the matching records
//	flush       one write of the new events, together with the copies of their groups
//	round       the slow, periodic write of the other changed copies, with their samples
//	waiter      a caller that waits until the watcher has read the broker's latest changes
//	comparison  a check of one copy against the answers of the group's coordinator
//	sweep       one comparison of each group
//	suspect     a partition whose copies may be wrong, or a comparison whose difference needs a second answer
//	doubted     an offset whose record has vanished from the log, so that kcoord may have missed later commits
//
// Start with session.loop. Records go from session.receive through decoder and step.apply to session.flush.
//
// # Sources
//
// The watcher reads __consumer_offsets. If it cannot, it polls the groups' coordinators instead. Both sources change a
// group through the same functions, and the commits that get an event are those that history.Habit selects.
//
// The log names no senders. A commit to a group with members is presumed to come from the member that has the partition.
// For other commits, step.streak uses their timing to distinguish senders.
// Only a history.Passage gives an event an author.
//
// After polls, the log adds the events that they have missed: see wasPolled.
//
// Events and samples have the time of the broker's record, but never a time in the future, or before the group's previous one.
// After a wrong date, leaveFuture makes an exception, and marks it with an event.
//
// # No event is lost or repeated
//
// An event is stored in one step with the state of its group, and that state has the position up to which it is complete.
// A round stores the other changed groups, and then the positions that the partitions had at its start. The next start reads
// from there, and skips the records that a group already has. So every failure has the same remedy: load the state again.
// That includes a panic, unless it interrupts a shard or the history's store.
//
// # The coordinator is the truth
//
// The log can lack changes: after retention, a return to a snapshot or a change of its partitions, or in a service that hides
// batches. So Watcher.compareGroups compares the copy with the coordinator's answer. Verify calls it on demand. The sweeper
// calls it slowly for all groups, and at once after a start, an election, a failure, a gap or another difference.
//
// An answer and the log are never from the same moment. So a difference counts only if two answers show it, and if that part of
// the copy has not changed from before the first question until a read of the log after the second. An error, a hidden
// topic or the absence from a list is no difference. The event spans the time since the offset was last known to be right.
//
// The watcher polls if a partition keeps disagreeing, or cannot be read while its coordinator answers. See stall.
//
// # Gaps
//
// Compaction, retention and hidden batches leave holes in the offsets. A reader that keeps up ignores them. After any other
// hole, or a truncation, the watcher reads the partition again up to its position, because only the log can tell which groups
// lack commits. An offset whose record is gone is doubted. The next record of a doubted offset ends a history.Gap, and gets an
// event only if no consumer can have written it. A doubted offset without a next record was deleted, unless its record was
// before the start of the log.
//
// Compaction leaves one record for each key. So the first record of a key after a hole says nothing about the offset before
// it, and gets no event. A second record of any key shows that the reader has passed the compacted part.
//
// # kcoord's own groups
//
// The log also has the mirror's writes. The watcher ignores the records of groups that kcoord has, and keeps nothing of
// them. During a move it applies them without events, and the move waits briefly for it. If the watcher is late, or meets old
// records, it compares their times with the group's last end in kcoord. If kcoord has lost its history, the first read of the log
// writes no events from the join of the mirror's member until that of a client.
//
// On Kafka 3.9, deleting a pending offset can cause a needless but harmless correction.
package watcher

// Package watcher follows the groups that the broker owns. It keeps their offsets and members in memory, and adds their
// events and samples to the history. It only reads from the brokers.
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
//
// # No event is lost or repeated
//
// An event is stored in one step with the state of its group, and that state has the position up to which it is complete.
// A round stores the other changed groups, and then the positions that the partitions had at its start. The next start reads
// from there, and skips the records that a group already has. So every failure has the same remedy: load the state again.
//
// # Gaps
//
// Kafka's offsets have no holes unless compaction has removed records. After a hole, or a truncation, the watcher reads the
// partition again up to its position. An offset whose record is gone is doubted. The next record of a doubted offset ends a
// history.Gap, and gets an event only if no consumer can have written it. A doubted offset without a next record was deleted.
//
// Compaction leaves one record for each key. So the first record of a key after a hole says nothing about the offset before
// it, and gets no event. A second record of any key shows that the reader has passed the compacted part.
//
// # kcoord's own groups
//
// The log also has the mirror's writes. The watcher ignores the records of groups that kcoord has, and keeps nothing of
// them. During a move it applies them without events, and the move waits briefly for it. If the watcher is late, or meets old
// records, it compares their times with the group's last end in kcoord.
package watcher

// Package mirror copies the committed offsets of kcoord's groups to the brokers, in the background.
//
// # A round
//
// A round for a group reads its durable offsets, fetches the broker's, and sends the difference in a commit without a
// member. So the mirror keeps no list of changes, and a round also repairs offsets that are lost or expired at the
// broker. Kafka has no conditional commit: another client's commit between the fetch and the write is overwritten.
//
// # The note
//
// The note is a private record of the group. It lists the offsets at the broker that the mirror may replace. A round
// adds the new offsets to the note before it sends them, and removes the replaced ones after the broker's answer. So
// the note covers the broker's offsets after a crash at any point. A write without an answer stays in the note for a
// while, because it can still arrive.
//
// The note of a deleted group keeps the name with kcoord until the broker's copy is deleted, too. If that is impossible,
// the note expires after the retention time, like the copy. A group that never reached the broker has no note.
//
// # The contents of the copy
//
// The copy must never be ahead of the records that would survive the loss of kcoord. So a round waits for all markers of
// the transactions whose offsets it has read. For partitions that the brokers no longer list, it waits only for a limited
// time (package compare), and not at all if a client has deleted their topic through kcoord. If kcoord has restarted during
// the transaction, the other groups of the same shard wait too. Commands that move an offset back wait for a round. Another
// tool's reset can reach the broker late, for example around a restart or a failover, or while many offsets expire.
//
// While a refusal holds a group's offsets, the Store returns their way back instead (package membercheck).
//
// The copy must also be usable without kcoord. So a round gives the broker's group a form in which the offsets do not
// expire early, and in which kcoord's members may join again.
//
// # A flush
//
// A give-back ends with a flush. It writes all offsets, deletes all others, and reads the result back. The broker cannot
// fence a commit without a member, or a deletion. So a flush is refused for a minute after any write without a response.
//
// # A bypass
//
// An offset at the broker is foreign if neither the note nor kcoord has it. Another client has committed it, or kcoord
// has lost its latest writes. Foreign offsets and members at the broker stop all writes for the group. Each round
// checks this again. It also puts the bypass into the note, so that a restore does not choose a side for the operator.
//
// An older group without a note may have been imported. Its offsets at the broker are stale copies, unless they are
// ahead of kcoord's. A similar rule covers late commits just after a take.
//
// # A lost write
//
// A broker that loses the end of its log shows older offsets, which look foreign. So the mirror finds the group's latest
// commit in __consumer_offsets before it reports a bypass. It replaces the offsets if that commit is not later than its own
// last write, and has an earlier leader epoch than the partition. A log can only lose its end with a new epoch. The second
// condition needs no clock, so a broker's slow clock alone cannot hide a bypass.
//
// If kcoord loses the end of its own log, the broker's newer offsets look exactly like a client's commits. The operator
// must choose, and the error has the command for each cause.
//
// # The order of rounds
//
// A shard reports a group's first change after each round. Changed groups wait in a list, the oldest first. Resets and
// deletions have their own list and do not wait, because the broker's older offsets would skip records. Groups that failed or are
// bypassed back off in two more lists, one of them for resets. So a slow broker does not delay the groups of others. A sweep compares all
// other groups, at the start and then periodically. It finds the changes that a crash has removed from the lists.
//
// # The rate
//
// A round costs several times as much as a commit. So the lists and the sweep share the configured rate, however many groups wait.
// Only commands are exempt. Except for resets, the mirror also pauses for the broker's throttle time. With many busy groups
// a high age is normal, so Stats.Stalled tells whether anything but the rate holds the mirror back.
package mirror

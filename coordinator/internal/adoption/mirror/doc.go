// Package mirror copies the committed offsets of kcoord's groups to the brokers, in the background.
//
// # A round
//
// A round is one attempt to mirror a group. It reads the group's durable offsets, fetches the broker's, and sends the difference
// in a commit without a member. So the mirror keeps no list of changes, and a round also repairs offsets that are lost or expired
// at the broker. Kafka has no conditional commit: another client's commit between the fetch and the write is overwritten.
//
// # The note
//
// The note is a private record of the group. It lists the offsets at the broker that the mirror may replace. A round
// adds the new offsets to the note before it sends them, and removes the replaced ones after the broker's answer. So
// the note covers the broker's offsets after a crash at any point. A write without an answer stays in the note for a
// while, because it can still arrive.
//
// After a group is deleted, its note stays until the broker's copy is deleted, too. Until then, kcoord still owns the group id.
// If the copy cannot be deleted, the note expires after the retention time, like the copy. A group that never reached the broker
// has no note.
//
// # The contents of the copy
//
// The copy must never be ahead of the records that would survive the loss of kcoord. So a round waits for all markers of
// the transactions whose offsets it has read. For partitions that the brokers no longer list, it waits only for a limited
// time (package compare), and not at all if a client has deleted their topic through kcoord. If kcoord has restarted during
// the transaction, the other groups of the same shard wait too. Commands that move an offset back wait for a round. Another
// tool's reset can reach the broker late, for example around a restart or a failover, or while many offsets expire.
//
// The copy must also be usable without kcoord. So a round changes the type of the broker's group if necessary (see form). With
// the right type, the offsets do not expire early, and kcoord's members may join at the broker.
//
// # A flush
//
// A give-back ends with a flush. It writes all of kcoord's offsets, deletes all others at the broker, and reads the result back.
// An earlier write of the mirror could still arrive after that, because the broker cannot fence a commit without a member, or a
// deletion. So a flush is refused for a minute after any write without a response.
//
// # A bypass
//
// A bypass means that a client uses the group directly at the broker. The mirror reports one if the broker's group has members or
// a foreign offset. An offset is foreign if neither the note nor kcoord has it: another client has committed it, or kcoord has
// lost its latest writes. A bypass stops all writes for the group, and each round checks it again. The round also records the
// bypass in the note, so that even after a restore the operator decides whose offsets count.
//
// Stored data can have groups without a note, which an import of release 0.8.0 took from the broker. Their offsets at the broker
// count as stale copies, unless they are ahead of kcoord's. A similar rule covers late commits just after a take.
//
// # A lost write
//
// A broker that loses the end of its log shows older offsets, which look foreign. So the mirror finds the group's latest
// commit in __consumer_offsets before it reports a bypass. It replaces the offsets under two conditions. First, that commit is
// not later than the mirror's last write. Second, the commit has an earlier leader epoch than its partition has now, because a
// log can lose its end only in a leader change. The second condition needs no clock, so a broker's slow clock alone cannot hide a
// bypass.
//
// If kcoord loses the end of its own log, the broker's newer offsets look exactly like a client's commits. The operator
// must decide which has happened, and the error message names the command for each case.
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
// Only operators' commands are exempt. Except for resets, the mirror also pauses for the broker's throttle time. With many busy
// groups a high Stats.Age is normal. Stats.Stalled shows whether anything other than the rate delays the mirror.
package mirror

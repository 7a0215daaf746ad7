// Package mirror copies the committed offsets of kcoord's groups to the brokers, in the background.
//
// # A round
//
// A round for a group reads its durable offsets, fetches the broker's, and sends the difference in a commit without a
// member. So the mirror keeps no list of changes, and a round also repairs what the broker has lost or expired. Kafka
// has no conditional commit: another client's commit between the fetch and the write is overwritten.
//
// # The note
//
// The note is a private record of the group. It lists the offsets at the broker that the mirror may replace. A round
// adds the new offsets to the note before it sends them, and removes the replaced ones after the broker's answer. So
// the note covers the broker's offsets after a crash at any point. A write without an answer stays in the note for a
// while, because it can still arrive.
//
// The note of a deleted group keeps the name with kcoord until the broker's copy is deleted, too. If that is impossible,
// the note expires after the retention time, like the copy. A group whose offsets never reached the broker has no note.
//
// # A bypass
//
// An offset at the broker is foreign if neither the note nor kcoord has it. Another client has committed it, or kcoord
// was restored from a backup. Foreign offsets and members at the broker stop all writes for the group. The bypass is
// soft state: the next round finds it again, or finds that it has ended.
//
// An older group without a note may have been imported. Its offsets at the broker are stale copies, unless they are
// ahead of kcoord's. A similar rule covers late commits just after a take.
//
// # The order of rounds
//
// A shard reports a group's first change after each round. Changed groups wait in a list, the oldest first. Resets and
// deletions have their own list, because the broker's older offsets would skip records. Groups that failed or are
// bypassed wait in a third list, so that a slow broker does not delay the groups of other brokers. A sweep compares all
// other groups, at the start and then periodically. It finds the changes that a crash has removed from the lists. All
// rounds share one rate.
package mirror

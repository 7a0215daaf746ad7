// Package group contains the state machine of groups. It decides which requests are allowed, and returns their records
// and replies.
//
// [Machine] implements machine.Machine. It never reads the clock and never waits. It contains what all kinds of groups
// have in common: offsets, expiry, listing and deletion. The members depend on the kind of a group. Package classic
// contains the members of classic groups, and package consumer those of consumer groups (KIP-848). Machine uses both
// through the interface members. A group that migrates passes its classic members to the other kind as a roster, and
// the records of both kinds change in one step.
//
// # Hard and soft state
//
// Only Apply changes the hard state (package state): offsets, the latest written generation of each classic group, and
// the records of consumer groups. The rest is soft state, which is created again when a group is loaded. This is safe:
// at the end of a classic rebalance the new generation is written, and the members get their assignments once its
// record is durable. If kcoord crashes during such a rebalance, the members join again. A consumer group writes every
// change of its members, so its rebalance continues after a crash.
//
// # Memory
//
// A group is in memory as a whole or not at all. It stays there while it has members, parked requests or pending
// offsets, or is in quarantine. Otherwise it is idle and may be evicted. The directory has an entry for every stored
// group.
//
// The members of all shards share the limit Config.MaxMemberBytes. It applies only to requests that add memory. It never affects
// Apply or loading, so it cannot make a replay differ.
//
// # Expiry
//
// Each entry of the directory contains the earliest time at which something in its group may expire. The retention
// check visits the groups whose time has passed. If such a group is not in memory, Machine returns a Check as an
// effect. The node sends it back to the machine as a request, for which the group is loaded. After a commit, a deletion
// or a rebalance, Machine sets an earlier time if necessary.
//
// # Transactions
//
// Offsets that are committed in a transaction are pending until its marker. A marker ends the transaction in all groups
// of the shard. So all groups with pending offsets are loaded when the shard opens. The transaction's coordinator
// checks whether the transaction is open. After this check, the commit must reach Machine before the marker of its
// transaction. The caller of Machine makes sure of that.
//
// # History
//
// After a handler has decided, Machine compares the step's records with the hard state, and adds a record for each history
// event (see package history). So an event is durable together with its change. Machine never reads these records. Ordinary
// commits add none: the caller samples them.
//
// # Differences from Kafka
//
// docs/reference/differences.md lists those that applications notice. These are intended too:
//
//   - The group with the empty name can be described and reset.
//   - The deletion of a group may take several record batches, up to 64 MiB. In Kafka it fails.
//   - While a large assignment of a consumer group is computed, heartbeats get the previous one and an interval of 250 ms.
//   - A group exists only if it has records, so a first commit whose offsets are all refused creates none.
//   - The deletion of a group without a group record writes no tombstone for that record.
//   - A JoinGroup is refused if its metadata exceeds four times max.message.bytes. Kafka refuses the next SyncGroup.
//   - If a group migrates between a member's JoinGroup and SyncGroup, the member joins again. Kafka can end it with
//     INCONSISTENT_GROUP_PROTOCOL.
//   - If the last member of the consumer protocol is static and restarts as a classic one, the group rebalances. Kafka names no
//     leader, so new partitions are not assigned.
//   - The retention time of an offset counts from its commit if the classic group was already empty then. Kafka counts from when
//     the group became empty.
//   - An offset whose retention time overflows never expires. In Kafka it expires at once.
//   - A stored group of an unsupported type is listed and serves its offsets. It cannot be described or deleted, because it
//     may have members.
//   - A member that joins an empty consumer group after a restore, or after a downgrade that has deleted records, gets an epoch
//     between 4 and 13 million. That fences stale commits. Kafka continues the group's epochs.
//   - A group with librdkafka's user data migrates to the consumer protocol if it uses a standard assignor. Kafka answers
//     GROUP_ID_NOT_FOUND.
//   - A group does not migrate while its custom assignor has user data, even if it has assigned nothing. The new member gets
//     GROUP_ID_NOT_FOUND. Kafka migrates it, which breaks Kafka Streams.
//   - A commit by name counts for the old topic if all of this is true: the topic was created again directly at a broker within
//     the last second, and the connection has committed for the old topic, has not fetched, and lowers no offset or leader epoch.
//     The next commit counts for the new topic. Kafka keeps the first one.
//   - An older producer epoch is refused only while the group's shard has pending offsets of that producer.
//   - The max.message.bytes of __consumer_offsets is clamped to between 1 and 64 MiB, and applies before compression.
//   - A regular expression gets INVALID_REGULAR_EXPRESSION if it is longer than 32,767 bytes, nests parentheses more than 100
//     deep, or expands too far. If matching takes more than 10 s, the expression keeps the topics that it matched before, or is
//     refused if it is new.
//   - A member gets UNKNOWN_MEMBER_ID if its group is missing after a restore, or has another type at the broker. So it joins
//     again. Kafka answers GROUP_ID_NOT_FOUND, which stops the client.
//   - A member of a consumer group gets new partitions only when it can fetch their offsets. Kafka assigns them at once.
//   - Jumps of the clock, and stops of more than 30 minutes, do not count towards the retention of offsets and transactional ids.
//     So these expire up to one retention time later than in Kafka.
package group

// Package consumer implements the consumer group protocol of KIP-848: ConsumerGroupHeartbeat, and the requests of
// classic members while a group migrates.
//
// # Epochs
//
// The group epoch grows when members, subscriptions or topics change. An assignor then computes the target assignment
// of that epoch. Each member moves to its target on its own, with its heartbeats: it first gives up partitions, then
// takes the target's epoch, and gets new partitions once no other member has them. So a partition never has two owners.
//
// # Records
//
// The hard state contains the group's records as bytes. A [Group] is their decoded form, with indexes and timers. Only
// [Load] and the methods in records.go change the decoded fields, and these methods also write the record. A request
// passes all checks before its first change, so nothing is ever undone. Sizes are among these checks: the shard does
// not limit the steps of consumer groups, because an assignment may exceed Kafka's largest batch.
//
// When a shard opens, it reads only two records of each group: the group epoch and the target's epoch. The last member
// that leaves makes the epochs equal and sets the assignment's time to 0, as in Kafka. A group with members never
// meets both conditions. So the shard knows which groups it must load without reading their members.
//
// No field of Kafka's records says since when a group is empty. But the last member that leaves raises the group epoch,
// so the timestamp of that record tells the time. A change of the group's owner or a downgrade may write the record again, which
// only delays the expiry.
//
// # Costs
//
// A heartbeat costs time in proportion to its member's partitions. Only an assignment, a description and a migration
// visit all members. A large assignment runs outside the shard's lock, as a [Job].
//
// # Differences from Kafka
//
// docs/reference/differences.md lists those that applications notice. The following keep each partition with exactly one owner:
//
//   - A regular expression that matches no topic leads to a new assignment, which frees the member's old topics.
//   - An assignment uses each member's own subscription, even if a change has not raised the group epoch.
//   - A dynamic member that joins again with a new instance id keeps its partitions.
//   - An upgrade always computes a new assignment, and waits until classic members have given up their partitions.
//   - A downgrade stores the partitions that members own, not their targets. It always rebalances, also after a restart.
//   - A group with only classic members also computes a due assignment at a Heartbeat.
//
// These are intended too:
//
//   - Ties follow the order of member ids, topic ids and group.consumer.assignors, so that the machine is deterministic.
//   - A replaced regular expression is resolved at once. A JoinGroup resolves none. One that takes more than 0.1 s is
//     resolved separately, so that it does not delay the others.
//   - Changes of racks do not raise the group epoch, because the assignors do not use racks.
//   - A static member may join again with its own member id. Kafka answers UNRELEASED_INSTANCE_ID, which ends the client.
//   - A member gets no new partitions while it could not get their offsets.
//   - The response to a heartbeat can lack the member's id: see firstLargeEpoch.
//   - An upgrade uses a member's first protocol if the member lacks the group's.
//   - A refused upgrade or JoinGroup changes nothing: parked requests stay parked, and an empty group stays.
package consumer

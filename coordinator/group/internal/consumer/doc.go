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
// has both. So the shard knows which groups it must load without reading their members.
//
// No field of Kafka's records says since when a group is empty. But the last member that leaves raises the group epoch,
// so the timestamp of that record tells the time. A move or a downgrade may write the record again, which only delays the expiry.
//
// # Costs
//
// A heartbeat costs time in proportion to its member's partitions. Only an assignment, a description and a migration
// visit all members. A large assignment runs outside the shard's lock, as a [Job].
package consumer

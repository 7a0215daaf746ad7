// Package compare compares the logged transactions with the state of their producers at the brokers. It finds out whether
// the log lacks transactions, as after a restore.
//
// Each start and each new leader raises the coordinator epoch, even after a restore, and compares the log with the
// brokers (DescribeProducers). Transactions and their timeouts wait for the answer, because a stale producer
// could commit in the meantime. Groups do not wait.
//
// To retire a producer id is to give it the highest epoch. That fences all of its producers, and the next
// InitProducerId gets a new id. What the node retires depends on what it finds:
//
//   - The note that kcoord's restore and recovery commands leave retires all producer ids, because the log could give a
//     new producer an epoch that another one has.
//   - At a start, a producer epoch or coordinator epoch that this log cannot have used proves a restored volume
//     snapshot. It also retires all producer ids. An election in a running quorum is never a restore.
//   - Any other difference retires only that producer id, except a late record that package txn looks for.
//
// After a restore, a partition may hold a later transaction than the logged one. So an open transaction is frozen until
// its partitions have answered.
//
// # Which partition gets which marker
//
// A marker ends the transaction that is open in a partition, whichever one that is. If the log is complete, it is the
// logged transaction. After a restore it may be a later one. So a logged decision goes only to partitions that provably
// hold its records. All other open records are in doubt, because their commit may have been acknowledged.
//
// No timeout and no new producer ends a transaction in doubt: its producer id is retired, and the transactional id goes on with
// another one. An operator decides. A producer has one transaction at a time, so the decision covers all its partitions in doubt.
// It is stored before the first marker is sent. Pending offsets in kcoord's groups are discarded at once,
// because they may belong to an earlier, aborted transaction. That repeats records, and skips none.
//
// Only epochs count. Timestamps come from other clocks, so they decide nothing. A snapshot without a note or a proof looks
// like a crash, and its log counts as complete.
//
// # Missing partitions
//
// A deleted topic looks like one that the brokers do not list for a while. So a transaction completes without the markers
// of missing partitions, but these markers are stored first. They are written when the partitions return. Until
// then the producer cannot add these partitions again, because one marker would end both transactions. The unwritten
// marker of a deleted topic stays until a new topic has its name, or for 30 days.
//
// The offsets of a commit must not reach the brokers before its other markers. If kcoord were lost in between, the operator
// would abort the records, and their input would be skipped. So an unwritten marker delays both the mirror and the marker
// for a group of the broker. In the second case the transaction stays in PrepareCommit. The wait ends after
// transaction.max.timeout.ms, and there is none if a client has deleted the topic through kcoord.
package compare

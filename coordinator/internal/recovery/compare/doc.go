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
//   - kcoord's restore and recovery commands leave a note that the log was restored. The node then retires all producer ids,
//     because the log could give a new producer an epoch that another producer already has.
//   - At a start, a producer epoch or coordinator epoch that this log cannot have used proves a restored volume
//     snapshot. The node then retires all producer ids too. An election in a running quorum is never a restore.
//   - After any other difference, the node retires only the affected producer id. It retires none for a late record that
//     package txn already looks for.
//
// After a restore, a partition may hold a later transaction than the logged one. So an open transaction is frozen (it cannot
// end) until its partitions have answered.
//
// # Which partition gets which marker
//
// A marker ends the transaction that is open in a partition, whichever one that is. If the log is complete, it is the
// logged transaction. After a restore it may be a later one. So a logged decision goes only to partitions that provably
// hold its records. All other open records are in doubt, because their commit may have been acknowledged.
//
// No timeout and no new producer ends a transaction in doubt: its producer id is retired, and the transactional id goes on with
// another one. An operator decides. A producer has one transaction at a time, so the decision covers all its partitions in doubt.
// The decision is stored before the first marker is sent. Pending offsets in kcoord's groups are discarded at once,
// because they may belong to an earlier, aborted transaction. Consumers then repeat records, but skip none.
//
// An open record is also in doubt if the log neither lists its partition nor expects a late record there. At a start, such a record
// may belong to a later transaction, so its producer is judged as after a restore.
//
// Timestamps come from other clocks, so they decide nothing. If a restored snapshot has no note, and agrees with the partitions, it
// looks like a crash, and its log counts as complete.
//
// # Missing partitions
//
// A deleted topic looks like one that the brokers do not list for a while. So a transaction completes without the markers
// of missing partitions, but these markers are stored first. They are written when the partitions return. Until
// then the producer cannot add these partitions again, because one marker would end both transactions. The unwritten
// marker of a deleted topic stays until a new topic has its name, or for 30 days.
//
// The offsets of a committed transaction must not reach the brokers before the markers of its records. If kcoord were lost in
// between, the operator would abort the records, and consumers would skip their input. So an unwritten marker delays two writes:
// the mirror's copy of the offsets, and the marker that commits offsets to a group of the broker. While the second write waits,
// the transaction stays in PrepareCommit. The wait ends after transaction.max.timeout.ms. Nothing waits if a client has deleted
// the topic through kcoord.
package compare

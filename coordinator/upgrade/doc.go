// Package upgrade keeps the finalized metadata.version and its features, and changes them.
//
// An upgrade only changes the version in which later records are written. A downgrade also has to rewrite the stored
// records that the older release cannot read:
//
//  1. The type Versions makes a plan: it reads the latest record of every key and lists what the older release would
//     lose. Without force, it refuses a downgrade that is lossy or that crosses an incompatible version.
//  2. All shards switch to the older record formats. Then Versions makes another plan, so that a record that was
//     written after the first plan cannot get lost unnoticed.
//  3. If the downgrade needs force, Versions takes a checkpoint.
//  4. Versions stores the new version and the beginning of the rewrite in one record (see ledger).
//  5. A rewrite in the background replaces records, shard by shard. It is an ordinary request to the shard's state
//     machine, so groups and transactions continue meanwhile. The report lists every loss before it happens.
//
// The rewrite can be interrupted anywhere. The ledger lists the finished shards, and the next process rewrites the
// others again, which changes nothing in records that were already rewritten. A shard is finished when a pass finds no
// more records to rewrite and the obsolete ones were removed from its log.
//
// In a quorum, only the leader has a Versions. The ledger is replicated like any record, so the next leader continues a
// rewrite as if kcoord had restarted. The backend makes every node take the checkpoint and purge its logs.
//
// The package does not know what a shard stores. It uses shards only through the type Shard.
//
// # Undoing a downgrade
//
// Undo keeps the current log, because its offsets, transactions and private records must agree with each other and with
// the brokers. It takes a record from the checkpoint only if the current one is exactly the result of rewriting it. So no
// clock decides which of the two counts.
//
// # Following the cluster
//
// UpdateFeatures changes the cluster's levels and kcoord's own, which cannot happen in one step. The cluster validates the
// request, kcoord checks all records and stores the request, the cluster changes, and kcoord follows. After a crash or a
// failover, the leader follows a stored request as soon as a broker shows its levels. It drops the request if the brokers
// show other levels for 90 seconds, and after a restore.
//
// # Differences from Kafka
//
//   - If Kafka 3 refuses one of several features, none changes, as in Kafka 4.
//   - The epoch of the features is the sum of the controller's and kcoord's, so that clients notice a change of either.
//   - Below 4.0-IV2, a producer is fenced if its transaction times out or if it aborts with InitProducerId, as in Kafka at
//     that version. DescribeTransactions shows the next epoch as soon as an abort has ended one.
//   - Below 2.3-IV0, static members are dynamic ones after a crash. Below 2.1-IV1, OffsetFetch returns no leader epoch.
//     Below 0.11.0-IV0, all transactional requests get UNSUPPORTED_VERSION.
//
// # Inexact reports
//
// After a crash or a failover, a downgrade's counts can be off by up to 2,048 records. Those of its plan are not affected.
//
// The warning about a cluster at transaction.version 0 misses a producer that has just started. After a restart or an
// election, it also misses one whose latest transaction was aborted. The producer's next transaction corrects both.
package upgrade

// Package pebblelog stores the logs of all shards in one pebble database, together with the key table, which contains
// the latest record of each key.
//
// # The log
//
// The package keeps two promises. A record is on disk before it is reported as durable. A step is stored completely or
// not at all.
//
//   - Append encodes a shard's records into its write set: one Kafka record batch, or a few. A commit writes the write
//     sets of all shards as one pebble batch, so a step is never written only in part.
//   - One goroutine commits. It takes the write sets, writes them, waits for the sync, queues the reports and starts
//     again. Records that are appended meanwhile go into the next commit. The durable callbacks run in another
//     goroutine, during the next sync.
//   - Lazy records start no commit. They join the next one, which a timer starts if nothing else does.
//   - Pebble shows a batch before it is synced. So readers only use what is below shard.durable, which moves after the
//     sync.
//
// # The key table
//
// The tail is the part of a log that is durable, but not in the key table yet. A fold copies the latest record of each
// key from the tail to the key table. It also moves the fold position, which is the offset at which the tail begins.
// Both are written in one pebble batch. That batch also deletes record batches from the log if all of their records are
// superseded.
//
// A fold needs no sync. Pebble's WAL is one sequence, and a crash only loses its end. So if a row of the key table
// survives a crash, all log records that were written before the row survive, too. The same is true for cleaning, which
// deletes superseded records below the fold position. A crash may undo a fold or a cleaning. Both are then repeated.
//
// Load and Entities read only the key table. They fold first if the tail has records that they need. Options.FoldBytes
// and Options.DeferredBytes limit the tail, and so the time to open a shard after a crash. A read of orphans takes them from
// the tail itself, because a fold up to a recent orphan would also write the rows of all busy groups. But each such read
// decompresses a whole batch, which may have the orphans of thousands of names. So a read folds the tail once these reads have cost
// as much as a fold. A cache of batches would have to be as large as all tails, because callers visit the shards in any order.
//
// Most records are superseded soon, because groups commit their partitions over and over. A record names the one that it
// replaces (storage.Record.Replaces), and the tail index marks that one. A fold skips a marked record once its replacement
// is durable. It deletes a batch with only such records without reading it. The replacement may lie after the end of the
// fold, so the key table can have one record of a step and lack another. This is safe, because Load folds all durable records
// of an entity before it reads them. Records of transactions are never marked, and mark no others.
//
// With many groups, a tail of Options.FoldBytes would be folded before their next steps arrive. Each commit would then
// write a row for each partition, and pebble would compact these rows again and again. So a plain batch without tombstones is
// deferred for up to a minute: while it has live records, it counts against Options.DeferredBytes instead. Such a tail is
// folded from its old end, a little at a time. A follower has no marks, and only learns from the leader when a whole batch is
// superseded. It folds its tail when it becomes the leader.
//
// # Transactions
//
// In the log, as in Kafka's, the records of a transaction have their own batches, and a control record ends them. The
// key table stores pending records apart from the latest ones. A fold reads the log in order and applies the control
// records. Most transactions begin and end within one fold, so their pending records never become rows. The fold
// deletes such a transaction from the log, with its control record, if it was aborted or all of its records are superseded.
//
// A row that was committed in a transaction contains the offset of the control record. Cleaning keeps that control
// record as long as the row exists. A control record in the tail can concern any entity with pending records, so Load
// folds before it reads such an entity.
//
// # Replicas
//
// In a quorum, a Leader takes the place of the commit loop. It encodes the write sets as an entry and proposes it. When
// a majority has the entry on disk, every replica passes it to Apply. Package raftlog stores the entries.
//
//   - Only Apply writes records. So the log and the key table never contain uncommitted records.
//   - Apply needs no sync: after a crash, the entry is applied again. "Durable" means committed and applied.
//   - A Leader and its Logs end with their term. Their uncommitted steps are only in memory: in the write sets and in
//     the tail index. The next Apply or Lead drops them, together with their marks on replaced records. Otherwise a
//     fold would delete acknowledged records once other records had reached the same offsets.
//   - Each replica folds and cleans by itself. An entry names the batches that it supersedes, so followers skip them
//     too. A follower's tail index has no entities, so a Leader folds a shard when it opens it.
//
// # Locks
//
// The commit loop owns its pebble batch and the write sets that it has taken. Only the report loop calls the durable
// callbacks. shard.folding guards the fold position, the pending records and all writes to the key table.
// shard.cleaning guards the log below the fold position, and is locked before shard.folding.
//
// shard.mu and Backend.mu are never held during a call of pebble. This prevents a deadlock: pebble reports failures
// while it holds its own locks, and Backend.fail then locks shard.mu and Backend.mu.
//
// # Failures
//
// After a failed write or sync it is unknown what is on disk. A retry that succeeds proves nothing, because the kernel
// may have dropped the data. So there is no retry. watchFS sees the first failure, before pebble does, and
// Options.Fatal ends the process. Fatal returns only in tests. After that, no durable callback reports success any
// more. A write that only lacks space is no failure: see package spacefs.
package pebblelog

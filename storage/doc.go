// Package storage defines the contract of a coordinator's log: an ordered, durable sequence of Kafka records for each shard, and
// the latest record of each key. A shard is like a partition of __consumer_offsets.
//
// The log is the source of truth. A shard calls Append with the records of each step (one call of its state machine). The backend
// then tells the shard through a callback up to which offset the log is on disk. A reply must not leave the process before the
// records that it depends on are durable. All shards of a backend share each sync. Records that are appended during a sync go
// into the next sync, so commits are grouped without a delay.
//
// The key table contains the latest record of each key. It is updated in the background and may lag behind the log, but Load and
// Entities always include every record that was durable when they were called. Compaction removes superseded records, records of
// aborted transactions and old tombstones. It keeps the control record of a committed transaction as long as one of the
// transaction's records is the latest of its key. So a reader that replays the log as Kafka does reaches the same state.
//
// There are two backends: storage/pebblelog (on disk) and storage/memlog (for tests and faults). storage/logtest defines their
// behaviour and tests both.
package storage

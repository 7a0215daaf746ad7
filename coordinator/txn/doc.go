// Package txn is the state machine of the transactional ids of one shard. It decides who is the current producer of an
// id, which partitions belong to its transaction, and how the transaction ends.
//
// It implements machine.Machine. It never keeps a request waiting: the call that handles a request also replies to it. If
// necessary, the reply asks the client to retry.
//
// # Invariants
//
// Each producer id and epoch belongs to one producer. Epochs never go back, and a producer id is not used again after
// its last epoch. Epoch 32767 is never given to a producer, so that the one in epoch 32766 can be fenced. So requests
// of earlier producers can be recognised by their id (INVALID_PRODUCER_ID_MAPPING) or by their epoch (PRODUCER_FENCED).
// Two requests get the same id and epoch only if both certainly come from the same producer. This is the case if the
// second one is an InitProducerId with the producer's previous epoch, and no other producer has initialised the id
// since then.
//
// A decided transaction (Prepare*) is always completed. The request to write its markers is an effect. Loaded repeats
// this effect until a MarkersDone request has reported all markers as written. Until then, requests for the next
// transaction get CONCURRENT_TRANSACTIONS. The time of the decision identifies the transaction, so that late reports
// are not mistaken for reports about the next one.
//
// The record of an open transaction may list shards of groups that its producer has not added yet. That saves a sync: see
// presumed.go.
//
// # Stale connections
//
// In transaction version 1, a late request can end the wrong transaction. So connections are numbered, and EndTxn and
// similar requests are refused if the producer has already used a newer connection for them. The leader of a quorum does
// not know which connections were used before its term, so it also refuses these requests on connections from an
// earlier term. The client then reconnects and retries. late_records.go deals with late records.
//
// # Order of the checks
//
// The checks have the same order as in Apache Kafka 4.4.0. If its source code was not clear, a running Kafka was
// tested. One of the checks is whether the previous transaction is still being completed. It comes before the check of
// the epoch when partitions are added, and for an EndTxn of transaction version 2 (KAFKA-18464). For an EndTxn of
// version 1 it comes after the check of the epoch.
//
// # Differences from Kafka
//
// docs/reference/differences.md lists those that applications notice. These are intended too:
//
//   - A transaction that begins before the previous one has its markers waits up to 100 ms before it gets CONCURRENT_TRANSACTIONS.
//   - After a restart or an election, an open transaction includes the partitions of __consumer_offsets that its producer's
//     previous commit had, even if the producer has not added them again.
//   - An overdue transaction can be aborted right after a restart or an election. Kafka waits for its next check.
//   - A marker for a partition without a known leader is retried until it is written. Kafka gives it up.
//   - If a transaction has used Produce 12 or later and is aborted with EndTxn 4 or earlier, its partitions are in doubt. That is
//     impossible if the first such Produce arrives after the abort.
//   - A commit of version 1 that names the last epoch of the previous producer id gets PRODUCER_FENCED, as after any other
//     epoch. Kafka answers INVALID_PRODUCER_ID_MAPPING.
//   - A repeated abort or InitProducerId at the last epoch gets PRODUCER_FENCED or the previous response. Kafka returns
//     epoch 32767 or UNKNOWN_SERVER_ERROR.
//   - The InitProducerId that replaced an exhausted producer id can be repeated any number of times, also after a restart.
//   - Duplicate ids in a broker's AddPartitionsToTxn are processed separately, and each request gets the error codes of
//     its own version.
//   - Each Produce and TxnOffsetCommit is verified, because there is no state for each partition.
//   - A transactional Produce with null records for a partition closes its connection, because the transaction must know
//     whether its records were written.
//   - Version 2 is served even if the brokers are older than Kafka 4 or have transaction.version 0. It is not announced.
//   - A commit of a transaction that the coordinator has aborted gets PRODUCER_FENCED. Kafka answers INVALID_TXN_STATE.
package txn

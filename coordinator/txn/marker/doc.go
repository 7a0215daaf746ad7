// Package marker writes the markers of decided transactions: to the brokers that lead their partitions, and to shards
// of groups.
//
// The Sender stores nothing. A transaction's shard emits SendMarkers when the transaction is decided, and again when
// the transactional id is loaded. The Sender reports written markers to the shard with a request that names the
// attempt. So a crash only causes some markers to be written twice.
//
// # Late markers
//
// A marker that arrives twice must not end the producer's next transaction in the partition. Brokers refuse the late
// copy for two reasons. In transaction version 2 each transaction has its own producer epoch, which WriteTxnMarkers 2
// checks (KIP-1228). In every version, a marker that is sent again after a lost response has a higher coordinator
// epoch. This epoch fences the first copy of the marker.
//
// # The order
//
// A commit's marker for a group of the broker is written last. If it came first and kcoord were lost before it wrote the other
// markers, the operator would abort the output records while their input offsets stay committed. That input would be skipped.
// The group's marker also waits for missing partitions (Options.MissingOutputs).
//
// # Retries
//
// Consumers with isolation.level=read_committed cannot read beyond a missing marker. So the Sender gives up a partition
// only if several successive answers say that it does not exist (absencesNeeded, absenceInterval). An unknown leader or a
// broker without a response is not enough. Even repeated answers do not prove that the partition was deleted, because a broker
// that has just started may not know its topics. So the node stores the markers of the partitions that the Sender gives up
// (PartitionsDeleted), and sends them if a partition returns.
//
// All other markers are retried until they succeed. The time between attempts grows, and the leader is looked up each
// time. Each broker gets its own requests, one at a time, so a slow broker does not delay others. The next request
// contains all markers that became due meanwhile.
package marker

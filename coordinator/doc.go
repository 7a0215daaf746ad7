// Package coordinator contains the Node, which runs all shards of a kcoord process. It selects the shard of a group or
// transactional id, opens the shards over one storage backend, and runs their timers.
//
// Shards never call each other. An operation that involves several of them, such as a commit within a transaction, is a
// sequence of requests. Each one is durable before the next begins, so that a crash cannot leave an operation half
// done. The exception is the end of a transaction: see Lazy records.
//
// # Owners
//
// With Options.Cluster, a group or transactional id that exists only at the broker stays there, and its requests get
// ErrAtBroker. Package internal/model/ownership has the rules. Requests wait until the owner is known. A request for a group
// waits on the caller's goroutine, which keeps the requests of a connection in order. A request for a transactional id waits
// on its own goroutine, because reply callbacks send such requests and must not block.
//
// # The stages of a transaction
//
//	TxnOffsetCommit   the transaction's shard verifies or adds the group, then the group's shard writes pending offsets
//	EndTxn            the transaction's shard decides and replies, markers go to brokers and groups, and it completes
//
// # Lazy records
//
// The marker in a group and the completion start no sync (shard.DoLazily). They share the next one, which usually belongs to the
// producer's next transaction. This is safe for three reasons:
//
//   - The decision is durable. If a crash, an election or a backup misses these records, the markers are written again.
//   - The completion is appended after the marker, to a shard with a higher id. So it is never durable without the marker.
//   - Any reply that has seen these records waits for them, and starts their sync. That covers a fetch of stable offsets, the
//     mirror, a move, and the first request of the next transaction.
//
// # Late requests
//
// A marker ends whichever transaction is open in its partition. So nothing that arrives late may reach the producer's next
// transaction. Each kind of late request has its own guard:
//
//	offsets                              the marker waits for them (see below)
//	a record, or offsets at the broker   the marker has a newer producer epoch (txn/writes.go)
//	a marker                             its retry has raised the coordinator epoch (package txn/marker)
//	an EndTxn of transaction version 1   the producer has used a newer connection (package txn)
//
// # Markers wait for offsets in flight
//
// A transaction can be decided after its offsets were verified, but before they have reached the group's shard. If the
// marker arrived first, the offsets would stay pending forever. So a marker waits for earlier offsets. A commit that
// begins after the decision is refused, so it does not delay the marker.
//
// # Transactions and the broker
//
// The brokers do not know kcoord's transactions. So a transactional Produce is forwarded in version 11 or earlier, because
// with later versions brokers ask their own coordinator.
//
// A transaction that kcoord owns can commit offsets to a group that the broker owns. The transaction then includes that group's
// partition of __consumer_offsets, under the name __consumer_offsets@broker. That partition gets its commit marker last. So even
// if kcoord is lost between two markers, the offsets are not committed without the records.
//
// In the opposite case, the broker owns the transaction and kcoord owns the group. The broker's marker would never reach kcoord,
// so the group moves back to the broker. The group first checks the member that commits, so that an outsider cannot cause this
// move.
//
// After each start and each election, kcoord compares the producers in its log with those at the brokers, and fences the producers
// that differ. So kcoord notices a restored log. Transactions wait for this comparison; groups do not.
//
// # Clocks
//
// The timers of sessions, rebalances and transactions measure elapsed time. So if the wall clock jumps, their deadlines move with
// it. Retention times compare dates, and package calendar keeps a jump from shortening them.
package coordinator

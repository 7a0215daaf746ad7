// Package coordinator contains the Node, which runs all shards of a kcoord process. It selects the shard of a group or
// transactional id, opens the shards over one storage backend, and runs their timers.
//
// Shards never call each other. An operation that involves several of them, such as a commit within a transaction, is a
// sequence of requests. Each one is durable before the next begins, so that a crash cannot leave an operation half
// done.
//
// # Owners
//
// With Options.Cluster, a name that only the broker has stays there, and its requests get ErrAtBroker. Package
// internal/ownership has the rules. A request for a group waits for its owner on the caller's goroutine, which keeps the
// order of a connection. A request for a transactional id waits on its own goroutine, because replies send such requests.
//
// # Markers wait for offsets in flight
//
// A transaction can be decided after its offsets were verified, but before they have reached the group's shard. If the
// marker arrived first, the offsets would stay pending forever. So a marker waits for earlier offsets. A commit that
// begins after the decision is refused, so it does not delay the marker.
//
// # The comparison with the brokers
//
// Each start and each new leader raises the coordinator epoch, even after a restore, and compares the log with the
// brokers (DescribeProducers, compare.go). Transactions and their timeouts wait for the answer, because a stale producer
// could commit in the meantime. Groups do not wait.
//
// To retire a producer id is to give it the highest epoch. That fences all of its producers, and the next
// InitProducerId gets a new id. What the node retires depends on what it finds:
//
//   - The note that kcoord's restore and recovery commands leave retires all producer ids, because the log could give a
//     new producer an epoch that another one has.
//   - At a start, a producer epoch or coordinator epoch that this log cannot have used proves a restored volume
//     snapshot. It also retires all producer ids. An election in a running quorum is never a restore.
//   - Late records, or any other difference, retire only that producer id.
//
// After a restore, a partition may hold a later transaction than the logged one. So an open transaction is frozen until
// its partitions have answered. Package evidence then decides which partition gets which marker.
package coordinator

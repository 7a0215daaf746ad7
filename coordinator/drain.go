package coordinator

import "context"

// BeginShutdown answers the requests that wait for an earlier transaction, and lets no others wait. Call it before the
// clients' connections are drained.
func (n *Node) BeginShutdown() { n.retries.close() }

// DrainWrites prepares an orderly stop or a transfer of the leadership. It holds back new writes of transactions, and waits
// for the others until the context ends. If all writes of a transaction were answered, its abort keeps the producer's epoch
// at the next coordinator. The Options.CoordinatorEpoch of that node must directly follow this node's latest epoch.
//
// Call resume if this node goes on after all.
func (n *Node) DrainWrites(ctx context.Context) (resume func()) {
	if n.o.WatchOnly {
		return func() {}
	}
	return n.drainer.Drain(ctx)
}

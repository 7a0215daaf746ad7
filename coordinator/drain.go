package coordinator

import "context"

// BeginShutdown answers the requests that wait for the end of an earlier transaction. From then on, such requests get their
// answer without waiting. Call it before the clients' connections are drained.
func (n *Node) BeginShutdown() { n.retries.close() }

// DrainWrites prepares an orderly stop or a transfer of the leadership. It holds back new transactional writes, and waits for
// those in flight until the context ends. If all writes of a transaction were answered, the next coordinator can abort that
// transaction and let the producer keep its epoch. This works only if the next node's Options.CoordinatorEpoch directly follows
// this node's latest coordinator epoch.
//
// Call resume if this node keeps running after all.
func (n *Node) DrainWrites(ctx context.Context) (resume func()) {
	if n.o.WatchOnly {
		return func() {}
	}
	return n.drainer.Drain(ctx)
}

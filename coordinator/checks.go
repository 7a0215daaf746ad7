package coordinator

import (
	"sync"
	"time"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/wait"
)

// checks is a queue of requests to check groups and transactional ids that are not in memory. The shards' timers create these
// requests. The queue stays short, because a shard pauses these timers while too many of its requests are unfinished: see
// timerheap.Sweep.Delegate.
type checks struct {
	mu    sync.Mutex
	queue []any // group.Check or txn.Check
	added chan struct{}
}

func (c *checks) add(check any) {
	c.mu.Lock()
	c.queue = append(c.queue, check)
	c.mu.Unlock()
	wait.Signal(c.added)
}

func (c *checks) take() []any {
	c.mu.Lock()
	defer c.mu.Unlock()
	queue := c.queue
	c.queue = nil
	return queue
}

// runChecks sends the queued requests to their shards, one after the other. If a group or transactional id was loaded only for
// its check, it is evicted from memory immediately. runChecks sleeps as long as it works, so that other requests are not delayed.
func (n *Node) runChecks() {
	const maxWork = 2 * time.Millisecond
	var worked time.Duration
	for {
		for _, check := range n.checks.take() {
			began := time.Now()
			switch c := check.(type) {
			case group.Check:
				s := n.groups.Of(c.Group)
				s.Do(c, func(group.Response, error) {})
				s.Evict(shard.NeverUsed)
			case txn.Check:
				s := n.txnShard(c)
				s.Do(c, func(txn.Response, error) {})
				s.shard.Evict(shard.NeverUsed)
			}
			if worked += time.Since(began); worked < maxWork {
				continue
			}
			if wait.Sleep(n.ctx, worked) != nil {
				return
			}
			worked = 0
		}
		select {
		case <-n.checks.added:
		case <-n.ctx.Done():
			return
		}
	}
}

package coordinator

import "github.com/kcoord/kcoord/coordinator/shard"

// keepOpen calls Open on all shards at the start, and again whenever a request has opened a shard. The second call is needed
// because Open also loads the entities that must be in memory, such as groups with members and open transactions. Requests for
// other entities are served meanwhile. The shards of transactional ids are opened first, because groups with pending offsets wait
// for markers from them.
func (n *Node) keepOpen() {
	for {
		for _, s := range n.txns {
			if n.ctx.Err() != nil {
				return
			}
			_ = s.Open() // the shard logs the error; the next request or timer tries again
		}
		for _, s := range n.groups {
			if n.ctx.Err() != nil {
				return
			}
			_ = s.Open()
		}
		select {
		case <-n.opened:
		case <-n.ctx.Done():
			return
		}
	}
}

// evictIdle evicts idle groups and transactional ids whenever they take too much memory.
func (n *Node) evictIdle() {
	var all []shard.Evicter
	for _, s := range n.groups {
		all = append(all, s)
	}
	for _, s := range n.txns {
		all = append(all, s)
	}
	for {
		select {
		case <-n.memory.Full():
			n.memory.Evict(all)
		case <-n.ctx.Done():
			return
		}
	}
}

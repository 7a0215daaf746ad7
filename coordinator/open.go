package coordinator

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/owners"
	"github.com/kcoord/kcoord/coordinator/internal/restored"
	"github.com/kcoord/kcoord/coordinator/shard"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/ownership"
	"github.com/kcoord/kcoord/storage"
)

// beginAfterRestore makes sure that nothing in a restored log is taken for current. It runs before the shards open, and may
// be repeated after a crash.
func (n *Node) beginAfterRestore() error {
	if n.o.Cluster != nil {
		groups, err := n.markRestored(0, len(n.groups))
		if err != nil {
			return err
		}
		ids, err := n.markRestored(TxnShards, len(n.txns))
		if err != nil {
			return err
		}
		n.o.Log.Info().Str("audit", "restore").Int("groups", groups).Int("transactionalIds", ids).
			Msg("each restored name is compared with the broker before it is served")
	}
	if err := n.removeRestoredMembers(); err != nil {
		return err
	}
	return n.RetireProducers("the data folder was restored or recovered")
}

// markRestored holds all names of some shards until they are compared with the broker, and returns their number.
func (n *Node) markRestored(first storage.ShardID, shards int) (names int, err error) {
	for i := range storage.ShardID(shards) {
		marked, err := restored.Mark(n.o.Backend, first+i, n.o.RestoredUntil, func() error { return n.Versions.SetMoving(true) })
		if err != nil {
			return 0, err
		}
		names += marked
	}
	return names, nil
}

// removeRestoredMembers empties all groups. See ownership.Restore.
func (n *Node) removeRestoredMembers() error {
	for _, s := range n.groups {
		all, err := ask[[]group.Listed](s, group.Request(group.Overview{}))
		if err != nil {
			return err
		}
		for some := range slices.Chunk(slices.DeleteFunc(all, func(g group.Listed) bool { return g.Members == 0 }), deletionsInFlight) {
			if _, err := await(func(reply func([]group.Response, error)) {
				gather(len(some), reply, func(i int, reply func(group.Response, error)) {
					s.Do(ownership.Restore{Name: entity.Name{Kind: entity.Group, ID: some[i].ID}}, reply)
				})
			}); err != nil {
				return err
			}
		}
	}
	return nil
}

// letRejoin replaces the error that ends a member of a consumer group if its group is missing, or has another type. A
// restored log may be older than the group. The member then joins again, and creates it.
func letRejoin(req group.Request, reply func(group.Response, error)) func(group.Response, error) {
	if r, is := req.(group.ConsumerHeartbeat); !is || r.MemberEpoch <= 0 {
		return reply
	}
	return func(resp group.Response, err error) {
		if r, is := resp.(*group.ConsumerReply); is && r.ErrorCode == kerr.GroupIDNotFound.Code {
			r.ErrorCode = kerr.UnknownMemberID.Code
		}
		reply(resp, err)
	}
}

// withRestores adds the phase of restored names to both movers.
func (n *Node) withRestores(m owners.Moves) owners.Moves {
	c := &restored.Comparer{Options: restored.Options{
		Owners: n.owners, Mirror: n.mirror, Log: n.o.Log, Txn: n.awaitStoredTxn,
		Group: func(req group.Request) (group.Response, error) {
			return await(func(reply func(group.Response, error)) { n.StoredGroup(req, reply) })
		},
		AwaitTopics: func(req group.Request) error {
			if !n.awaitTopics(req) {
				return errTopicReplaced
			}
			return nil
		},
	}}
	m.Groups, m.Txns = c.Around(entity.Group, m.Groups), c.Around(entity.Txn, m.Txns)
	return m
}

// keepOpen opens all shards at the start, and calls Open again after a request has opened a shard. The shard's method
// Open also loads the entities that must be in memory, such as groups with members and open transactions. Requests for
// other entities go on meanwhile. The shards of transactional ids come first, because groups with pending offsets wait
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

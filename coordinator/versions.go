package coordinator

import (
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/internal/shards"
	"github.com/kcoord/kcoord/coordinator/machine"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/upgrade"
	"github.com/kcoord/kcoord/metadataversion"
	"github.com/kcoord/kcoord/storage"
)

// upgradable returns all shards in the form that package upgrade needs.
func (n *Node) upgradable() []*upgrade.Shard {
	var all []*upgrade.Shard
	for i, s := range n.groups {
		all = append(all, upgradeShard(storage.ShardID(i), s, func(m shards.GroupMachine, f upgrade.Finalized) {
			n.groupCodecs[i].Versions = f.Writes()
			n.configureGroups(i, m)
		}))
	}
	for i, s := range n.txns {
		all = append(all, upgradeShard(TxnShards+storage.ShardID(i), s, func(m shards.TxnMachine, f upgrade.Finalized) {
			n.txnCodecs[i].Versions = f.Writes()
			if open, is := m.(*txn.Machine); is {
				open.SetTransactionVersion(n.transactionVersion(f))
			}
		}))
	}
	return all
}

// upgradeShard returns a shard in the form that package upgrade needs. The shard calls setVersion between two calls of its state
// machine.
func upgradeShard[Req, Rec, Resp, Eff any](
	id storage.ShardID, s shards.Shard[Req, Rec, Resp, Eff], setVersion func(machine.Machine[Req, Rec, Resp, Eff], upgrade.Finalized),
) *upgrade.Shard {
	log, partition := metadataversion.GroupLog, id
	if id >= TxnShards {
		log, partition = metadataversion.TransactionsLog, id-TxnShards
	}
	return &upgrade.Shard{
		ID: id, Log: log, Partition: int32(partition),
		Entity: func(key []byte) (string, bool) {
			entity, class := Index(id, key)
			return string(entity), class != storage.Orphan
		},
		Rewrite: func(r machine.Rewrite, reply func(machine.Rewritten, error)) {
			s.Do(any(r).(Req), func(resp Resp, err error) {
				done, _ := any(resp).(machine.Rewritten)
				reply(done, err)
			})
		},
		SetVersion: func(f upgrade.Finalized) {
			s.Adjust(func(m machine.Machine[Req, Rec, Resp, Eff]) { setVersion(m, f) })
		},
	}
}

// transactionVersion returns the transaction.version that transactions use. That is the level in f, or the configured level if
// that is lower. A configured level below 1 counts as 1.
func (n *Node) transactionVersion(f upgrade.Finalized) int16 {
	return min(max(1, n.o.Txn.TransactionVersion), f.Levels[metadataversion.TransactionVersion])
}

// groupConfigOf returns the settings of the i-th shard of groups. They enable consumer groups only while the shard's record
// versions can store such groups.
//
// REQUIRES: the shard's lock held.
func (n *Node) groupConfigOf(i int) group.Config {
	c := *n.groupConfig.Load()
	c.History = n.HasHistory()
	c.Consumer.Enabled = n.groupCodecs[i].Versions.ConsumerGroup != metadataversion.None
	return c
}

// configureGroups passes the current settings to m, the state machine of the i-th shard. It does nothing if the shard is not
// open.
func (n *Node) configureGroups(i int, m shards.GroupMachine) {
	if open, is := m.(*group.Machine); is {
		open.Configure(n.groupConfigOf(i))
	}
}

// checkServed refuses the heartbeat of a consumer group while group.version is 0.
func (n *Node) checkServed(req group.Request) error {
	switch r := req.(type) {
	case group.Join: // the application now uses the classic protocol, so its group is no longer unserved
		n.unservedGroups.remove(r.Group)
	case group.ConsumerHeartbeat:
		err := n.Versions.CheckConsumerGroups()
		if err != nil && r.MemberEpoch >= 0 { // do not list the group in Unserved for a member that is leaving
			n.unservedGroups.add(r.Group)
		}
		return err
	}
	return nil
}

// Unserved returns the groups and transactional ids whose clients were refused recently, because the finalized metadata.version
// or feature levels do not support their protocol.
func (n *Node) Unserved() (groups, ids []string) {
	return n.unservedGroups.names(n.Versions.CheckConsumerGroups() == nil),
		n.unservedIDs.names(n.Versions.Finalized().Writes().Transaction != metadataversion.None)
}

package kafka

import (
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// Coordinator handles requests about groups. It calls the function reply exactly once, from any goroutine. The function
// does not block.
type Coordinator interface {
	// Group sends a request to the shard of its group.
	Group(req group.Request, reply func(group.Response, error))
	// EachGroup sends a request to all shards. The responses are in the order of the shards.
	EachGroup(req group.Request, reply func([]group.Response, error))
}

// Transactions handles requests about transactions. It calls the function reply exactly once, from any goroutine. The
// function does not block.
type Transactions interface {
	// Txn sends a request to the shard of its transactional id.
	Txn(req txn.Request, reply func(txn.Response, error))
	// EachTxn sends a request to all shards. The responses are in the order of the shards.
	EachTxn(req txn.Request, reply func([]txn.Response, error))
	// CommitInTxn sends offsets to the transaction's shard, and then to the group's shard.
	CommitInTxn(req coordinator.TxnCommit, reply func(group.TxnCommitted, error))
	// Marker writes a marker to a partition of __consumer_offsets.
	Marker(partition int32, m group.Marker, reply func(group.Response, error))
}

// Groups returns the coordinator of groups for the current request.
func (c *conn) Groups() call.Groups {
	if c.role == nil {
		return c.srv.o.Coordinator
	}
	return c.node()
}

// Transactions returns the coordinator of transactions for the current request.
func (c *conn) Transactions() call.Transactions {
	if c.role == nil {
		return c.srv.o.Transactions
	}
	return c.node()
}

// Owns implements call.Ownership.
func (c *conn) Owns(call.Question) bool { return true }

// Owners implements call.Ownership.
func (c *conn) Owners(questions []call.Question) []call.Verdict {
	return make([]call.Verdict, len(questions))
}

// ListsBroker implements call.Ownership.
func (c *conn) ListsBroker() bool { return false }

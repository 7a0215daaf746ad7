package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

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

// responseFunc builds a response from the coordinator's reply. The connection's writer calls it.
type responseFunc func(k *call, resp group.Response, err error) kmsg.Response

// ask sends a request to the shard of its group.
func (k *call) ask(req group.Request, respond responseFunc) {
	k.respond = respond
	k.c.groups().Group(req, k.reply)
}

// askTxn sends a request to the shard of its transactional id.
func (k *call) askTxn(req txn.Request, respond responseFunc) {
	k.respond = respond
	k.c.transactions().Txn(req, k.completeTxn)
}

// completeTxn completes a call with the reply of a transactional id's shard. A stale request gets no response: its
// sender has given up this connection.
func (k *call) completeTxn(resp txn.Response, err error) {
	if s, is := resp.(txn.Stale); is && err == nil {
		k.refuseStale(s)
		return
	}
	k.complete(resp, err)
}

// part is one of several replies that make up a response.
type part struct {
	resp group.Response
	err  error
}

// askAll sends several requests to the shards of their groups. The function respond reads the reply to request i with
// partOr(i, err), where err is respond's own argument.
func (k *call) askAll(reqs []group.Request, respond responseFunc) {
	k.expectParts(len(reqs), respond)
	for i, req := range reqs {
		k.c.groups().Group(req, func(resp group.Response, err error) { k.completePart(i, resp, err) })
	}
}

// expectParts prepares a call for n parts. Without parts, it completes the call.
func (k *call) expectParts(n int, respond responseFunc) {
	k.respond = respond
	k.parts, k.missing = make([]part, n), n
	if n == 0 {
		k.complete(nil, nil)
	}
}

// completePart sets one part, and completes the call with the last one.
func (k *call) completePart(i int, resp group.Response, err error) {
	c := k.c
	c.mu.Lock()
	defer c.mu.Unlock()
	k.parts[i] = part{resp, err}
	if k.missing--; k.missing == 0 && !k.abandoned {
		c.markReady(k)
	}
}

// partOr returns part i. If the whole call has failed, the returned part contains the error of the call. This happens
// if the call was abandoned before all parts had arrived.
func (k *call) partOr(i int, err error) part {
	if err != nil {
		return part{err: err}
	}
	return k.parts[i]
}

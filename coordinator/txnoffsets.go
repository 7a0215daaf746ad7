package coordinator

import (
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/coordinator/txn/marker"
	"github.com/kcoord/kcoord/internal/model/history"
)

// TxnCommit is a TxnOffsetCommit. The reply is a group.TxnCommitted, whose partitions may have error codes of groups
// and of transactions.
type TxnCommit struct {
	txn.Client
	group.TxnCommit
	// If Implicit is true, the request also adds the group to the transaction (KIP-890, from version 5 on). Clients
	// with earlier versions must have added the group before.
	Implicit bool
	// The field Control is true if the connection has also carried control requests of the transactional id, such as
	// InitProducerId or EndTxn.
	Control bool
}

// CommitInTxn commits offsets as part of a transaction. First the transaction's shard checks that the transaction
// includes the group. Then the group's shard stores the offsets. reply is called exactly once, possibly before
// CommitInTxn returns. It must not block. If reply gets a txn.Stale as its error, the request was late, and its
// connection must be closed without an answer.
func (n *Node) CommitInTxn(r TxnCommit, reply func(group.TxnCommitted, error)) {
	refuse := func(code int16) { reply(r.refusal(code), nil) }
	if r.Group == "" { // Kafka checks this before the transaction
		refuse(kerr.InvalidGroupID.Code)
		return
	}
	producer := txn.Producer{ID: txn.ProducerID(r.ProducerID), Epoch: txn.Epoch(r.ProducerEpoch)}
	partition := n.groups.Partition(r.Group)
	var check txn.Request = txn.VerifyOffsets{
		Client: r.Client, TransactionalID: r.TransactionalID, Producer: producer, Group: r.Group, Partition: partition, Control: r.Control,
	}
	if r.Implicit {
		check = txn.AddImplicit{
			Client: r.Client, TransactionalID: r.TransactionalID, Producer: producer, Group: r.Group,
			Topics: []txn.Topic{{Name: txn.OffsetsTopic, Partitions: []int32{partition}}},
		}
	}
	n.beginCommit(r.ProducerID, check, r.Implicit, func(resp txn.Response, end func(), err error) {
		stale, isStale := resp.(txn.Stale)
		switch {
		case errors.Is(err, ErrAtBroker):
			end()
			go func() { reply(n.refuseBrokersCommit(r, txn.PassOf(check)), nil) }()
		case err != nil:
			end()
			reply(group.TxnCommitted{}, err)
		case isStale:
			end()
			reply(group.TxnCommitted{}, stale)
		case resp.(txn.Result).Code != 0:
			end()
			refuse(resp.(txn.Result).Code)
		default:
			n.workers.run(workerKey{partition, r.Group}, func() {
				n.commitPending(r, reply)
				end()
			})
		}
	})
}

// beginCommit asks the transaction's shard whether offsets may be committed, and passes the response to the callback reply. The
// callback must call its argument end exactly once. Until then, the commit counts as in flight.
//
// If retry is true, beginCommit waits until the producer's previous transaction is complete. During that wait, this commit does
// not count as in flight. Otherwise there would be a deadlock, because the markers of the previous transaction wait for the
// commits in flight.
func (n *Node) beginCommit(producer int64, check txn.Request, retry bool, reply func(resp txn.Response, end func(), err error)) {
	batch := n.commits.begin(producer)
	end := func() { n.commits.end(producer, batch) }
	n.txnShard(check).Do(check, func(resp txn.Response, err error) {
		if err != nil || !retry || !isConcurrent(resp) {
			reply(resp, end, err)
			return
		}
		end()
		n.txnWithRetry(check, time.Now().Add(maxRetryTime), func(resp txn.Response, err error) {
			if err != nil || isConcurrent(resp) {
				reply(resp, func() {}, err)
				return
			}
			n.beginCommit(producer, check, false, reply)
		})
	})
}

// commitPending stores offsets in the group's shard. It returns when the shard has decided. reply is called when the
// offsets are durable.
func (n *Node) commitPending(r TxnCommit, reply func(group.TxnCommitted, error)) {
	r.By = history.Actor{Principal: r.Principal, ClientID: r.Client.ID, Host: r.Host}
	n.Group(r.TxnCommit, func(resp group.Response, err error) {
		done, _ := resp.(group.TxnCommitted)
		refused, isRefused := refusedMember(r, done)
		if !isRefused {
			reply(done, err)
			return
		}
		n.workers.run(workerKey{n.groups.Partition(r.Group), r.Group}, func() {
			n.Txn(refused, func(txn.Response, error) { reply(done, err) })
		})
	})
}

// refusedMember reports whether a group has refused a commit because of the member that the commit names. It also returns a
// request that adds the refusal to the events of the transactional id.
func refusedMember(r TxnCommit, done group.TxnCommitted) (_ txn.OffsetsRefused, isRefused bool) {
	member := txn.RefusedMember{Group: r.Group, ID: r.MemberID, Generation: r.Generation, Code: firstCode(done)}
	return txn.OffsetsRefused{Client: r.Client, TransactionalID: r.TransactionalID, Member: member}, member.IsStale()
}

// firstCode returns the error code of the first partition. If a group refuses a member, all partitions have this code.
func firstCode(done group.TxnCommitted) int16 {
	if done.TxnOffsetCommitResponse == nil || len(done.Topics) == 0 || len(done.Topics[0].Partitions) == 0 {
		return 0
	}
	return done.Topics[0].Partitions[0].ErrorCode
}

// refusal returns a response with the same error code for all partitions.
func (r TxnCommit) refusal(code int16) group.TxnCommitted {
	return group.TxnCommitted{TxnOffsetCommitResponse: group.TxnCommitReply(r.TxnOffsetCommitRequest, code)}
}

// Marker writes a transaction marker to a shard of groups. reply is called exactly once. It must not block.
func (n *Node) Marker(partition int32, m group.Marker, reply func(group.Response, error)) {
	n.afterCommits(partition, m.Producer, func() { n.groups[partition].Do(m, reply) })
}

// afterCommits calls write on the worker of a shard of groups, once the producer's commits that are now in flight have ended.
func (n *Node) afterCommits(partition int32, producer int64, write func()) {
	n.commits.send(producer, func() { n.workers.run(workerKey{shard: partition}, write) })
}

// writeGroupMarker implements marker.Options.Group: it writes a transaction marker to a shard of groups, lazily. A refusal by the
// shard does not count as an error, because it means that the transaction has already ended.
func (n *Node) writeGroupMarker(partition int32, m marker.Marker, reply func(error)) {
	req := group.Marker{
		Producer: int64(m.Producer.ID), Epoch: int16(m.Producer.Epoch), Commit: m.Commit, CoordinatorEpoch: m.CoordinatorEpoch,
		TransactionVersion: m.TransactionVersion, TransactionalID: m.TransactionalID,
	}
	n.afterCommits(partition, req.Producer, func() {
		n.groups[partition].DoLazily(req, func(_ group.Response, err error) { reply(err) })
	})
}

// inFlightCommits delays the markers of a producer while offsets of its transaction are in flight: the transaction's
// shard has accepted them, and the group's shard has not stored them yet. A marker that came first would leave them
// pending forever.
//
// A marker waits only for commits that began before it. Later commits are refused, because the transaction is already
// decided. So a producer that keeps sending commits cannot delay its marker forever.
type inFlightCommits struct {
	mu      sync.Mutex
	batches map[int64][]*commitBatch // by producer id, the oldest first
}

// A commitBatch is the set of offset commits that one producer began between two of its markers. Each marker in the field markers
// waits until the commits of this batch and of all earlier batches have ended.
type commitBatch struct {
	inFlight int
	markers  []func() // each function sends a waiting marker; if the list is not empty, new commits go into a new batch
}

// begin counts a new commit as in flight. When the commit is done, the caller passes the result to the method end.
func (c *inFlightCommits) begin(producer int64) *commitBatch {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.batches == nil {
		c.batches = map[int64][]*commitBatch{}
	}
	all := c.batches[producer]
	if n := len(all); n > 0 && all[n-1].markers == nil {
		all[n-1].inFlight++
		return all[n-1]
	}
	b := &commitBatch{inFlight: 1}
	c.batches[producer] = append(all, b)
	return b
}

// end removes a commit, and sends the markers that waited only for it.
func (c *inFlightCommits) end(producer int64, b *commitBatch) {
	c.mu.Lock()
	b.inFlight--
	all := c.batches[producer]
	var markers []func()
	for len(all) > 0 && all[0].inFlight == 0 {
		markers = append(markers, all[0].markers...)
		all = all[1:]
	}
	c.batches[producer] = all
	if len(all) == 0 {
		delete(c.batches, producer)
	}
	c.mu.Unlock()
	for _, send := range markers {
		send()
	}
}

// send calls the function marker once the producer's commits that are now in flight have ended. That function sends the marker.
// If there are no such commits, send calls it immediately.
func (c *inFlightCommits) send(producer int64, marker func()) {
	c.mu.Lock()
	if all := c.batches[producer]; len(all) > 0 {
		last := all[len(all)-1]
		last.markers = append(last.markers, marker)
		c.mu.Unlock()
		return
	}
	c.mu.Unlock()
	marker()
}

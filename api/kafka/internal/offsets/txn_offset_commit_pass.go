package offsets

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/extras/history"
	"github.com/kcoord/kcoord/internal/ownership"
)

// The transactional id and the group of a TxnOffsetCommit may have different owners:
//
//	id       group
//	kcoord   kcoord   kcoord stores the offsets
//	broker   broker   the request passes through
//	kcoord   broker   kcoord adds the broker's partition to its transaction, forwards the request, and sends the marker
//	broker   kcoord   no marker would ever come: a new group is left to the broker, and any other one is given back

// lastWithoutAdding is the last version of TxnOffsetCommit that only stores offsets. In later ones the broker also asks
// its own coordinator to add the group to the transaction.
const lastWithoutAdding = 4

// txnCommitOwners returns the owners of the id and of the group.
func txnCommitOwners(k *call.Call, req *kmsg.TxnOffsetCommitRequest) (ofID, ofGroup ownership.Owner) {
	id, g := call.OfTxn(req.TransactionalID), call.OfGroup(req.Group, "")
	if k.Conn.Owns(id.Name) && k.Conn.Owns(g.Name) {
		return ownership.Kcoord, ownership.Kcoord
	}
	answers := k.Conn.Owners([]call.Question{id, g})
	ofID, ofGroup = answers[0].Owner, answers[1].Owner
	if ofID == ownership.Broker && ofGroup == ownership.Kcoord && k.May(access.TxnWrite, id.ID) && k.May(access.GroupRead, g.ID) {
		g.Claim = true
		ofGroup = k.Conn.Owners([]call.Question{g})[0].Owner
	}
	return ofID, ofGroup
}

// passTxnCommit forwards offsets for a group of the broker, and completes the call.
func passTxnCommit(k *call.Call, req *kmsg.TxnOffsetCommitRequest, ofID ownership.Owner) {
	begin := txn.BeginOffsets{Implicit: k.Version > lastWithoutAdding, VerifyOffsets: txn.VerifyOffsets{
		Client: k.Conn.TxnClient(), TransactionalID: req.TransactionalID, Group: req.Group, Control: k.Conn.Controls(req.TransactionalID),
		Producer: txn.Producer{ID: txn.ProducerID(req.ProducerID), Epoch: txn.Epoch(req.ProducerEpoch)},
	}}
	q := k.Announce(req.Group, req.MemberID, req.Generation)
	q.Passage.By.TransactionalID = req.TransactionalID
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			q.Passage.Marks = append(q.Passage.Marks, history.Mark(p.Partition, p.Offset))
		}
	}
	p, isPassed := k.Pass(q, func() (kmsg.Response, error) {
		if ofID == ownership.Kcoord {
			return forwardInOwnTxn(k, req, begin)
		}
		return forwardInBrokersTxn(k, req, txn.PassOf(begin))
	})
	if !isPassed {
		p.Err = coordinator.ErrNotCoordinator
	}
	if s, isLate := errors.AsType[txn.Stale](p.Err); isLate {
		k.Conn.RefuseStale(k, s)
		return
	}
	if p.Err == nil && req.InstanceID != nil {
		p.Err = makeAbortableIfDrained(k, req, p.Resp)
	}
	k.Complete(p.Resp, p.Err)
}

// makeAbortableIfDrained replaces the broker's fatal FENCED_INSTANCE_ID by UNKNOWN_MEMBER_ID if a give-back has removed
// the member. A client can build its commit before it joins the broker's group, and send it afterwards.
func makeAbortableIfDrained(k *call.Call, req *kmsg.TxnOffsetCommitRequest, resp any) error {
	fenced := fencedPartitions(resp)
	if fenced == nil {
		return nil
	}
	q := call.OfGroup(req.Group, "")
	q.Fenced = &ownership.StaticMember{Instance: *req.InstanceID, ID: req.MemberID}
	switch a := k.Conn.Owners([]call.Question{q})[0]; {
	case a.WasDrained:
		for _, p := range fenced {
			p.ErrorCode = kerr.UnknownMemberID.Code
		}
	case a.Owner == ownership.Nobody:
		return coordinator.ErrNotCoordinator
	}
	return nil
}

func fencedPartitions(resp any) (fenced []*kmsg.TxnOffsetCommitResponseTopicPartition) {
	switch r := resp.(type) {
	case call.Unchanged:
		return fencedPartitions(r.Response)
	case *kmsg.TxnOffsetCommitResponse:
		for _, t := range r.Topics {
			for i := range t.Partitions {
				if p := &t.Partitions[i]; p.ErrorCode == kerr.FencedInstanceID.Code {
					fenced = append(fenced, p)
				}
			}
		}
	}
	return fenced
}

func forwardInBrokersTxn(k *call.Call, req *kmsg.TxnOffsetCommitRequest, pass txn.Pass) (kmsg.Response, error) {
	if k.Version > lastWithoutAdding && k.BrokerVersion() <= lastWithoutAdding {
		return nil, kerr.UnsupportedVersion // nobody would add the partition, so the offsets would stay pending
	}
	pass.ReportsEnd = pass.Action == txn.ActCommitOffsets
	p, passage, isPassed := k.PassProducer(pass, func() (kmsg.Response, error) {
		if k.BrokerVersion() == k.Version {
			return forwardUnchanged(k, req)
		}
		return k.Forward(req)
	})
	switch {
	case !isPassed:
		return nil, coordinator.ErrNotCoordinator
	case passage.IsAnswered:
		return group.TxnCommitReply(req, passage.Code), nil
	}
	resp, _ := p.Resp.(kmsg.Response)
	return resp, p.Err
}

func forwardUnchanged(k *call.Call, req kmsg.Request) (kmsg.Response, error) {
	resp, err := k.Forward(req)
	return call.Unchanged{Response: resp}, err
}

// forwardInOwnTxn treats the request like a Produce: it counts as in flight until the broker has answered.
func forwardInOwnTxn(k *call.Call, req *kmsg.TxnOffsetCommitRequest, begin txn.BeginOffsets) (kmsg.Response, error) {
	answer, err := k.AwaitTxn(begin)
	if s, isLate := answer.(txn.Stale); isLate {
		return nil, s
	}
	verdict, ok := answer.(txn.WriteVerdict)
	switch {
	case err != nil || !ok:
		return nil, coordinator.ErrNotCoordinator
	case verdict.Code != 0:
		return group.TxnCommitReply(req, verdict.Code), nil
	}
	isAnswered := false
	if verdict.Counted {
		defer func() {
			end := txn.EndWrite{TransactionalID: begin.TransactionalID, Producer: begin.Producer, Unanswered: !isAnswered}
			k.Conn.Transactions().Txn(end, func(txn.Response, error) {}) // after a failure, the next term assumes that it is unanswered
		}()
	}
	req.Version = min(k.BrokerVersion(), lastWithoutAdding)
	resp, err := k.ForwardAsIs(req)
	isAnswered = err == nil
	return resp, err
}

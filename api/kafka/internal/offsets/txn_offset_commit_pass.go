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
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/model/ownership"
)

// The transactional id and the group of a TxnOffsetCommit may have different owners:
//
//	id       group
//	kcoord   kcoord   kcoord stores the offsets
//	broker   broker   the request passes through
//	kcoord   broker   kcoord adds the broker's partition to its transaction, forwards the request, and sends the marker
//	broker   kcoord   kcoord would never get the marker, so it leaves a new group to the broker, and hands over an existing one

// lastWithoutAdding is the last version of TxnOffsetCommit that only stores offsets. When a broker gets a later version, it also
// asks Kafka's transaction coordinator to add the group to the transaction.
const lastWithoutAdding = 4

// txnCommitOwners returns the owner (kcoord or the broker) of the transactional id, and the owner of the group. isGuarded means
// that kcoord checks the group's commits that name no member, although the broker owns the group.
func txnCommitOwners(k *call.Call, req *kmsg.TxnOffsetCommitRequest) (ofID, ofGroup ownership.Owner, isGuarded bool) {
	id, g := call.OfTxn(req.TransactionalID), call.OfGroup(req.Group, "")
	if k.Conn.Owns(id.Name) && k.Conn.Owns(g.Name) {
		return ownership.Kcoord, ownership.Kcoord, false
	}
	answers := k.Conn.Owners([]call.Question{id, g})
	ofID, ofGroup = answers[0].Owner, answers[1].Owner
	if ofID == ownership.Broker && ofGroup == ownership.Kcoord && k.May(access.TxnWrite, id.ID) && k.May(access.GroupRead, g.ID) {
		g.Claim = true
		ofGroup = k.Conn.Owners([]call.Question{g})[0].Owner
	}
	return ofID, ofGroup, answers[1].IsGuarded
}

// passTxnCommit forwards a TxnOffsetCommit for a group that the broker owns, and completes the call. ofID is the owner of the
// transactional id. If needsCheck is true, kcoord first runs its own member check, and each topic in req must have both its name
// and its id.
func passTxnCommit(k *call.Call, req *kmsg.TxnOffsetCommitRequest, ofID ownership.Owner, needsCheck bool) {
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
	check := func() error {
		if !needsCheck {
			return nil
		}
		return checkGuarded(k, req, q.Passage.By, ofID)
	}
	p, isPassed := k.Pass(q, func() (kmsg.Response, error) {
		if ofID == ownership.Kcoord {
			return forwardInOwnTxn(k, req, begin, check)
		}
		return forwardInBrokersTxn(k, req, txn.PassOf(begin), check)
	})
	if !isPassed {
		p.Err = coordinator.ErrNotCoordinator
	}
	if s, isLate := errors.AsType[txn.Stale](p.Err); isLate {
		k.Conn.RefuseStale(k, s)
		return
	}
	if code, isRefused := errors.AsType[call.Refusal](p.Err); isRefused {
		k.Complete(group.TxnCommitReply(req, int16(code)), nil)
		return
	}
	if p.Err == nil && req.InstanceID != nil {
		p.Err = makeAbortableIfDrained(k, req, p.Resp)
	}
	k.Complete(p.Resp, p.Err)
}

// checkGuarded asks kcoord's shard whether to accept a commit that names no group member. The broker owns the group, but cannot
// check such a commit against the group's members. checkGuarded returns nil if the commit may be forwarded.
func checkGuarded(k *call.Call, req *kmsg.TxnOffsetCommitRequest, by history.Actor, ofID ownership.Owner) error {
	q := call.OfGroup(req.Group, "")
	q.Commit = &ownership.Commit{By: by, Version: k.Version, ProducerID: req.ProducerID, Epoch: req.ProducerEpoch}
	q.Commit.By.Generation = req.Generation
	if ofID == ownership.Broker {
		q.Commit.ProducerID = -1
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			q.Commit.Offsets = append(q.Commit.Offsets, ownership.CommitOffset{Topic: t.Topic, TopicID: t.TopicID, Partition: p.Partition, Offset: p.Offset})
		}
	}
	switch a := k.Conn.Owners([]call.Question{q})[0]; {
	case a.Owner != ownership.Broker:
		return coordinator.ErrNotCoordinator
	case a.Refusal != 0:
		k.Conn.ReportLegacyCommit(group.LegacyDenied)
		return call.Refusal(a.Refusal)
	}
	return nil
}

// makeAbortableIfDrained replaces the broker's fatal FENCED_INSTANCE_ID by UNKNOWN_MEMBER_ID, so that the producer can abort. It
// does so only if kcoord removed the member while giving the group back to the broker. A client can build a commit with its old
// member id, rejoin the group at the broker, and only then send the commit.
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

func forwardInBrokersTxn(k *call.Call, req *kmsg.TxnOffsetCommitRequest, pass txn.Pass, check func() error) (kmsg.Response, error) {
	if k.Version > lastWithoutAdding && k.BrokerVersion() <= lastWithoutAdding {
		return nil, kerr.UnsupportedVersion // the broker would not add the group to the transaction, so the offsets would stay pending
	}
	pass.ReportsEnd = pass.Action == txn.ActCommitOffsets
	var refused error
	p, passage, isPassed := k.PassProducer(pass, func() (kmsg.Response, error) {
		if refused = check(); refused != nil {
			return nil, nil //nolint:nilerr // an error would count as a write that may still arrive
		}
		if k.BrokerVersion() == k.Version {
			return forwardUnchanged(k, req)
		}
		return k.Forward(req)
	})
	switch {
	case !isPassed:
		return nil, coordinator.ErrNotCoordinator
	case refused != nil:
		return nil, refused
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

// forwardInOwnTxn forwards a commit that belongs to a transaction of kcoord. Like a Produce, the request counts as in flight
// until the broker has answered.
func forwardInOwnTxn(k *call.Call, req *kmsg.TxnOffsetCommitRequest, begin txn.BeginOffsets, check func() error) (kmsg.Response, error) {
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
	isAnswered := true
	if verdict.Counted {
		defer func() {
			end := txn.EndWrite{TransactionalID: begin.TransactionalID, Producer: begin.Producer, Unanswered: !isAnswered}
			k.Conn.Transactions().Txn(end, func(txn.Response, error) {}) // if this fails, the quorum's next leader assumes that the broker never answered the commit
		}()
	}
	if err := check(); err != nil {
		return nil, err
	}
	isAnswered = false
	req.Version = min(k.BrokerVersion(), lastWithoutAdding)
	resp, err := k.ForwardAsIs(req)
	isAnswered = err == nil
	noteZombie(k, req, resp)
	return resp, err
}

// noteZombie records an event for the transactional id if the broker has refused a commit because its group member is stale.
func noteZombie(k *call.Call, req *kmsg.TxnOffsetCommitRequest, resp kmsg.Response) {
	r, _ := resp.(*kmsg.TxnOffsetCommitResponse)
	if r == nil || len(r.Topics) == 0 || len(r.Topics[0].Partitions) == 0 {
		return
	}
	member := txn.RefusedMember{Group: req.Group, ID: req.MemberID, Generation: req.Generation, Code: r.Topics[0].Partitions[0].ErrorCode}
	if member.IsStale() {
		refused := txn.OffsetsRefused{Client: k.Conn.TxnSender(), TransactionalID: req.TransactionalID, Member: member}
		k.Conn.Transactions().Txn(refused, func(txn.Response, error) {}) // ignore errors: only "kcoord txns explain" needs the event
	}
}

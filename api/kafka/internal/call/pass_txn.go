package call

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/wait"
)

// AwaitTxn sends a request to the shard of its transactional id, and waits for the response.
func (k *Call) AwaitTxn(req txn.Request) (txn.Response, error) {
	return wait.Reply(context.Background(), func(reply func(txn.Response, error)) { k.Conn.Transactions().Txn(req, reply) })
}

// PassProducer is like Pass, for the request of a producer. While the transactional id moves between kcoord and the broker, and
// afterwards, kcoord may answer the request itself instead of forwarding it. In that case, the result passage contains the
// answer, and its field IsAnswered is true.
func (k *Call) PassProducer(pass txn.Pass, forward func() (kmsg.Response, error)) (p Part, passage txn.Passage, isPassed bool) {
	p, isPassed = k.Pass(OfTxn(pass.TransactionalID), func() (kmsg.Response, error) {
		if !k.May(access.TxnWrite, pass.TransactionalID) { // check the right first, because a txn.Pass changes the shard's state
			return nil, access.TxnWrite.Denial()
		}
		resp, err := k.AwaitTxn(pass)
		var ok bool
		switch passage, ok = resp.(txn.Passage); {
		case err != nil || !ok:
			return nil, coordinator.ErrNotCoordinator
		case passage.IsAnswered:
			return nil, nil
		}
		forwarded, err := forward()
		if passage.Counted {
			end := txn.EndWrite{TransactionalID: pass.TransactionalID, Producer: pass.Producer, IsPassed: true, Unanswered: err != nil}
			k.Conn.Transactions().Txn(end, func(txn.Response, error) {})
		}
		if ended, is := forwarded.(*kmsg.EndTxnResponse); is && passage.ReplacesCode {
			ended.ErrorCode = TxnCodeFor(kmsg.EndTxn, k.Version, passage.AbortCode(ended.ErrorCode))
		}
		return forwarded, err
	})
	passage.IsAnswered = passage.IsAnswered && p.Err == nil
	return p, passage, isPassed
}

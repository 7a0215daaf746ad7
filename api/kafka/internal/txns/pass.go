package txns

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/api/kafka/upstream"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// passThrough forwards a producer's request to the broker if the broker owns the transactional id. It reports whether it has
// completed the call. local is the same request as req, in the form that kcoord's shard takes. If there is no response from the
// broker, respond builds one.
func passThrough(k *call.Call, local txn.Request, req kmsg.Request, respond call.ResponseFunc) bool {
	pass := txn.PassOf(local)
	p, passage, isPassed := k.PassProducer(pass, func() (kmsg.Response, error) { return k.Forward(req) })
	if passage.AwaitsAdded && hasAdded(p.Resp) {
		pass.Action = txn.ActAdded
		_, _ = k.AwaitTxn(pass) // if this fails, kcoord asks the broker at the first write
	}
	id, epoch, isAccepted := producerIn(p.Resp)
	if passage.AwaitsUse && isAccepted {
		pass.Action = txn.ActUsed
		_, _ = k.AwaitTxn(pass) // tells the shard that the producer id is in use; if this fails, the next transaction tells it
	}
	if passage.AwaitsMove && isAccepted && *id >= 0 {
		pass.Action, pass.Issued = txn.ActMove, txn.Producer{ID: txn.ProducerID(*id), Epoch: txn.Epoch(*epoch)}
		resp, _ := k.AwaitTxn(pass)
		if moved, _ := resp.(txn.Passage); moved.IsAnswered && moved.Code == 0 {
			*id, *epoch = int64(moved.Next.ID), int16(moved.Next.Epoch)
		} else {
			p = call.Part{Err: coordinator.ErrNotCoordinator} // the id may have moved, so the client must ask again
		}
	}
	switch {
	case !isPassed:
		return false
	case passage.IsAnswered:
		k.Respond, p.Resp = respond, passage.Response(local)
	case p.Err != nil:
		k.Respond = respond
	default:
		k.Respond = nil
	}
	k.Complete(p.Resp, p.Err)
	return true
}

// producerIn returns pointers to the producer id and epoch in the broker's response to InitProducerId or EndTxn. It also reports
// whether the broker has accepted the request.
func producerIn(resp any) (id *int64, epoch *int16, isAccepted bool) {
	switch r := resp.(type) {
	case *kmsg.InitProducerIDResponse:
		return &r.ProducerID, &r.ProducerEpoch, r.ErrorCode == 0
	case *kmsg.EndTxnResponse:
		return &r.ProducerID, &r.ProducerEpoch, r.ErrorCode == 0
	}
	return nil, nil, false
}

// hasAdded reports whether the broker has accepted a client's AddOffsetsToTxn, or all partitions of its AddPartitionsToTxn.
func hasAdded(resp any) bool {
	switch r := resp.(type) {
	case *kmsg.AddOffsetsToTxnResponse:
		return r.ErrorCode == 0
	case *kmsg.AddPartitionsToTxnResponse:
		for _, t := range r.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					return false
				}
			}
		}
		return len(r.Topics) > 0
	}
	return false
}

// passPartitions calls passThrough for a client's AddPartitionsToTxn. Such a request has a single transaction, which is all[0].
func passPartitions(k *call.Call, req *kmsg.AddPartitionsToTxnRequest, all []kmsg.AddPartitionsToTxnRequestTransaction) bool {
	return passThrough(k, txn.AddPartitions{AddPartitionsToTxnRequestTransaction: &all[0]}, req, func(k *call.Call, resp group.Response, err error) kmsg.Response {
		return addPartitionsResponse(k, all, err, func(int) call.Part { return call.Part{Resp: resp, Err: err} })
	})
}

type (
	batchedTxn    = kmsg.AddPartitionsToTxnRequestTransaction
	batchedResult = kmsg.AddPartitionsToTxnResponseTransaction
)

// passBatch handles a batched AddPartitionsToTxn that a broker has sent. It passes the transactions whose ids the broker owns
// through to the broker. Behind a sidecar, brokers reach each other's coordinators through kcoord.
func passBatch(k *call.Call, req *kmsg.AddPartitionsToTxnRequest, lookup *upstream.Lookup) map[string]call.Part {
	var ids []string
	for _, t := range req.Transactions {
		ids = append(ids, t.TransactionalID)
	}
	return call.PassBatch(k, entity.Txn, ids, func(ids []string) (results []batchedResult, _ error) {
		isPassed := map[string]bool{}
		for _, id := range ids {
			isPassed[id] = true
		}
		part := kmsg.NewPtrAddPartitionsToTxnRequest()
		for i := range req.Transactions {
			t := &req.Transactions[i]
			if !isPassed[t.TransactionalID] {
				continue
			}
			if result := answerForMove(k, t, lookup); result != nil {
				results = append(results, *result)
			} else {
				part.Transactions = append(part.Transactions, *t)
			}
		}
		if part.Transactions == nil {
			return results, nil
		}
		part.Version = max(k.BrokerVersion(), 4) // earlier versions have no batches
		resp, err := k.ForwardAsIs(part)
		if err != nil {
			return nil, err
		}
		return append(results, resp.(*kmsg.AddPartitionsToTxnResponse).Transactions...), nil
	}, func(t *batchedResult) string { return t.TransactionalID })
}

// answerForMove checks one transaction of a broker's AddPartitionsToTxn. Brokers send this request for a Produce that kcoord has
// not seen. The broker owns the transactional id, so the result is normally nil, and kcoord forwards the transaction. But a move
// of the id between kcoord and the broker may decide the outcome. In that case, answerForMove returns kcoord's own answer.
func answerForMove(k *call.Call, t *batchedTxn, lookup *upstream.Lookup) *batchedResult {
	pass := txn.PassOf(txn.AddPartitions{AddPartitionsToTxnRequestTransaction: t, Broker: true})
	if errors.Is(lookup.Err, kerr.TopicAuthorizationFailed) {
		pass.Hidden = new([]txn.HiddenTopic)
		for _, topic := range t.Topics {
			if lookup.ByName[topic.Topic] == nil {
				*pass.Hidden = append(*pass.Hidden, txn.HiddenTopic{Name: topic.Topic})
			}
		}
	}
	resp, err := k.AwaitTxn(pass)
	passage, ok := resp.(txn.Passage)
	switch {
	case err != nil || !ok:
		passage.Code = kerr.NotCoordinator.Code
	case !passage.IsAnswered:
		return nil
	}
	return txn.AnswerOnce(t, func(string, int32) int16 { return passage.Code })
}

// passDescribe forwards a DescribeTransactions to the broker, for those transactional ids that the broker owns.
func passDescribe(k *call.Call, ids []string) map[string]call.Part {
	return call.PassBatch(k, entity.Txn, ids, func(ids []string) ([]kmsg.DescribeTransactionsResponseTransactionState, error) {
		resp, err := k.Forward(&kmsg.DescribeTransactionsRequest{TransactionalIDs: ids})
		if err != nil {
			return nil, err
		}
		return resp.(*kmsg.DescribeTransactionsResponse).TransactionStates, nil
	}, func(t *kmsg.DescribeTransactionsResponseTransactionState) string { return t.TransactionalID })
}

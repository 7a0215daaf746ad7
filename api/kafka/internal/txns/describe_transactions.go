package txns

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// describeTransactions handles DescribeTransactions requests.
func describeTransactions(k *call.Call, req *kmsg.DescribeTransactionsRequest) error {
	passed := passDescribe(k, req.TransactionalIDs)
	denied := k.Denied(access.TxnDescribe, req.TransactionalIDs...)
	k.ExpectParts(len(req.TransactionalIDs), func(k *call.Call, _ group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrDescribeTransactionsResponse()
		for i, id := range req.TransactionalIDs {
			t := kmsg.NewDescribeTransactionsResponseTransactionState()
			if p := k.PartOr(i, err); p.Err != nil {
				t.TransactionalID, t.ErrorCode = id, call.Code(p.Err)
			} else {
				t = *p.Resp.(*kmsg.DescribeTransactionsResponseTransactionState)
			}
			k.CountError(t.ErrorCode)
			out.TransactionStates = append(out.TransactionStates, t)
		}
		return out
	})
	for i, id := range k.EachName(entity.Txn, req.TransactionalIDs, passed) {
		if p, isPassed := passed[id]; isPassed {
			k.CompletePart(i, p.Resp, p.Err)
			continue
		}
		if denied[id] {
			k.CompletePart(i, nil, access.TxnDescribe.Denial())
			continue
		}
		k.Conn.Transactions().Txn(txn.Describe{TransactionalID: id}, func(resp txn.Response, err error) { k.Guard(func() { k.CompletePart(i, resp, err) }) })
	}
	call.FilterResponse(k, func(resp *kmsg.DescribeTransactionsResponse) { hideTxnTopics(k, resp) })
	return nil
}

func hideTxnTopics(k *call.Call, resp *kmsg.DescribeTransactionsResponse) {
	type topic = kmsg.DescribeTransactionsResponseTransactionStateTopic
	states, name := resp.TransactionStates, func(t *topic) string { return t.Topic }
	denied := call.DeniedOfLists(k, access.TopicDescribe, len(states), func(i int) []topic { return states[i].Topics }, name)
	for i := range states {
		states[i].Topics = call.WithoutDenied(states[i].Topics, denied, name)
	}
}

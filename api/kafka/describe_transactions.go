package kafka

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// describeTransactions handles DescribeTransactions requests.
func (k *call) describeTransactions(body []byte) error {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.Version = k.version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	denied := k.denied(access.TxnDescribe, req.TransactionalIDs...)
	k.expectParts(len(req.TransactionalIDs), func(k *call, _ group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrDescribeTransactionsResponse()
		for i, id := range req.TransactionalIDs {
			t := kmsg.NewDescribeTransactionsResponseTransactionState()
			if p := k.partOr(i, err); p.err != nil {
				t.TransactionalID, t.ErrorCode = id, code(p.err)
			} else {
				t = *p.resp.(*kmsg.DescribeTransactionsResponseTransactionState)
			}
			k.countError(t.ErrorCode)
			out.TransactionStates = append(out.TransactionStates, t)
		}
		return out
	})
	for i, id := range req.TransactionalIDs {
		if denied[id] {
			k.completePart(i, nil, access.TxnDescribe.Denial())
			continue
		}
		k.c.transactions().Txn(txn.Describe{TransactionalID: id}, func(resp txn.Response, err error) { k.completePart(i, resp, err) })
	}
	filterResponse(k, k.hideTxnTopics)
	return nil
}

func (k *call) hideTxnTopics(resp *kmsg.DescribeTransactionsResponse) {
	for i := range resp.TransactionStates {
		s := &resp.TransactionStates[i]
		s.Topics = onlyAllowed(k, access.TopicDescribe, s.Topics, func(t *kmsg.DescribeTransactionsResponseTransactionStateTopic) string { return t.Topic })
	}
}

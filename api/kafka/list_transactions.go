package kafka

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/wire"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// listTransactions handles ListTransactions requests. They can filter by duration since version 1, and by a pattern of
// transactional ids since version 2 (KIP-1152).
func (k *call) listTransactions(body []byte) error {
	req := kmsg.NewPtrListTransactionsRequest()
	req.Version = k.version
	if err := wire.DecodeRequest(req, body); err != nil {
		return err
	}
	list := txn.List{States: req.StateFilters, ProducerIDs: req.ProducerIDFilters, LongerThan: -1}
	if k.version >= 1 && req.DurationFilterMillis >= 0 {
		list.LongerThan = time.Duration(min(req.DurationFilterMillis, int64(forever/time.Millisecond))) * time.Millisecond
	}
	if k.version >= 2 {
		var bad int16
		if list.Pattern, bad = txn.Pattern(req.TransactionalIDPattern); bad != 0 {
			resp := kmsg.NewPtrListTransactionsResponse()
			resp.ErrorCode = bad
			k.countError(bad)
			k.completeWith(resp)
			return nil
		}
	}
	if !k.relayToLeader(req) {
		k.respond = listTransactionsResponse
		k.c.transactions().EachTxn(list, func(resps []txn.Response, err error) { k.complete(resps, err) })
	}
	filterResponse(k, func(resp *kmsg.ListTransactionsResponse) {
		id := func(t *kmsg.ListTransactionsResponseTransactionState) string { return t.TransactionalID }
		resp.TransactionStates = onlyAllowed(k, access.TxnDescribe, resp.TransactionStates, id)
	})
	return nil
}

// forever is the longest duration.
const forever = time.Duration(1<<63 - 1)

func listTransactionsResponse(k *call, resp group.Response, err error) kmsg.Response {
	out := kmsg.NewPtrListTransactionsResponse()
	out.ErrorCode = code(err)
	k.countError(out.ErrorCode)
	if err != nil {
		return out
	}
	for i, r := range resp.([]txn.Response) {
		l := r.(*kmsg.ListTransactionsResponse)
		out.TransactionStates = append(out.TransactionStates, l.TransactionStates...)
		if i == 0 { // all shards return the same unknown filters
			out.UnknownStateFilters = slices.Clone(l.UnknownStateFilters)
		}
	}
	return out
}

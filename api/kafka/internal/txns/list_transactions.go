package txns

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
)

// listTransactions handles ListTransactions requests. They can filter by duration since version 1, and by a pattern of
// transactional ids since version 2 (KIP-1152).
func listTransactions(k *call.Call, req *kmsg.ListTransactionsRequest) error {
	list := txn.List{States: req.StateFilters, ProducerIDs: req.ProducerIDFilters, LongerThan: -1}
	if k.Version >= 1 && req.DurationFilterMillis >= 0 {
		list.LongerThan = time.Duration(min(req.DurationFilterMillis, int64(forever/time.Millisecond))) * time.Millisecond
	}
	if k.Version >= 2 {
		var bad int16
		if list.Pattern, bad = txn.Pattern(req.TransactionalIDPattern); bad != 0 {
			resp := kmsg.NewPtrListTransactionsResponse()
			resp.ErrorCode = bad
			k.CountError(bad)
			k.CompleteWith(resp)
			return nil
		}
	}
	if !k.Conn.RelayToLeader(k, req) {
		k.Respond = listTransactionsResponse(k.Conn.Unlisted())
		k.Conn.Transactions().EachTxn(list, func(resps []txn.Response, err error) { k.Complete(resps, err) })
	}
	call.FilterResponse(k, func(resp *kmsg.ListTransactionsResponse) {
		id := func(t *kmsg.ListTransactionsResponseTransactionState) string { return t.TransactionalID }
		resp.TransactionStates = call.OnlyAllowed(k, access.TxnDescribe, resp.TransactionStates, id)
	})
	return nil
}

// forever is the longest duration.
const forever = time.Duration(1<<63 - 1)

func listTransactionsResponse(unlisted func(string) bool) func(*call.Call, group.Response, error) kmsg.Response {
	return func(k *call.Call, resp group.Response, err error) kmsg.Response {
		out := kmsg.NewPtrListTransactionsResponse()
		out.ErrorCode = call.Code(err)
		k.CountError(out.ErrorCode)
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
		out.TransactionStates = slices.DeleteFunc(out.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool { return unlisted(t.TransactionalID) })
		return out
	}
}

package txns

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/api/kafka/access"
	"github.com/kcoord/kcoord/api/kafka/internal/call"
	"github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/model/entity"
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
	id := func(t *kmsg.ListTransactionsResponseTransactionState) string { return t.TransactionalID }
	call.FilterResponse(k, func(resp *kmsg.ListTransactionsResponse) {
		resp.TransactionStates = call.OnlyAllowed(k, access.TxnDescribe, resp.TransactionStates, id)
	})
	if !k.Conn.ListsBroker() {
		return nil
	}
	if resp, ok := k.Conn.AwaitResponse().(*kmsg.ListTransactionsResponse); ok && resp.ErrorCode == 0 {
		resp.ErrorCode = call.AddBrokersNames(k, entity.Txn, &resp.TransactionStates,
			func() ([]listedTxn, int16, error) { return listAtBroker(k, req, list) }, id)
	}
	return nil
}

type listedTxn = kmsg.ListTransactionsResponseTransactionState

// listAtBroker returns the broker's transactional ids. If the broker is too old to support a filter, listAtBroker applies that
// filter itself.
func listAtBroker(k *call.Call, req *kmsg.ListTransactionsRequest, list txn.List) ([]listedTxn, int16, error) {
	resp, err := k.Forward(req)
	if errors.Is(err, kerr.UnsupportedVersion) { // a broker without this API lists its ids to no client
		return nil, 0, nil
	} else if err != nil {
		return nil, 0, err
	}
	out := resp.(*kmsg.ListTransactionsResponse)
	listed := out.TransactionStates
	if out.Version < 2 && list.Pattern != nil {
		listed = slices.DeleteFunc(listed, func(t listedTxn) bool { return !list.Pattern.MatchString(t.TransactionalID) })
	}
	if out.Version < 1 && list.LongerThan >= 0 && len(listed) > 0 {
		listed, err = onlyLongerThan(k, listed, list.LongerThan)
	}
	return listed, out.ErrorCode, err
}

func onlyLongerThan(k *call.Call, listed []listedTxn, limit time.Duration) ([]listedTxn, error) {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	for _, t := range listed {
		req.TransactionalIDs = append(req.TransactionalIDs, t.TransactionalID)
	}
	resp, err := k.ForwardAsIs(req)
	if err != nil {
		return nil, err
	}
	isLonger := map[string]bool{}
	for _, t := range resp.(*kmsg.DescribeTransactionsResponse).TransactionStates {
		isLonger[t.TransactionalID] = t.ErrorCode == 0 && k.Began.Sub(time.UnixMilli(t.StartTimestamp)) > limit
	}
	return slices.DeleteFunc(listed, func(t listedTxn) bool { return !isLonger[t.TransactionalID] }), nil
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

package inspect

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/topicinfo"
	"github.com/kcoord/kcoord/coordinator/txn"
	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// ListedTxn is a transactional id in a list.
type ListedTxn = kmsg.ListTransactionsResponseTransactionState

// IsOpen reports whether a transaction in this state can still be open in a partition.
func IsOpen(state string) bool {
	return state == "Ongoing" || state == "PrepareCommit" || state == "PrepareAbort"
}

// HasPartition reports whether a transaction of kcoord includes a partition.
func HasPartition(topics txn.Topics, p entity.TopicPartition) bool {
	return topics.Has(txn.NameInTxn(p.Topic), p.Number)
}

// ListTxns returns transactional ids, sorted. It fails if the filter names an unknown state. Otherwise a typo would give an empty
// list, which looks like a cluster without transactions.
func ListTxns(ctx context.Context, c Coordinator, l txn.List) ([]ListedTxn, error) {
	shards, err := Await(ctx, func(reply func([]txn.Response, error)) { c.EachTxn(l, reply) })
	if err != nil {
		return nil, err
	}
	var all []ListedTxn
	for _, s := range shards {
		resp := s.(*kmsg.ListTransactionsResponse)
		if len(resp.UnknownStateFilters) > 0 {
			return nil, status.Errorf(codes.InvalidArgument, "%q is not a state of transactions: use Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort or InDoubt",
				resp.UnknownStateFilters[0])
		}
		all = append(all, resp.TransactionStates...)
	}
	slices.SortFunc(all, func(a, b ListedTxn) int { return cmp.Compare(a.TransactionalID, b.TransactionalID) })
	return all, nil
}

// UnlistedError means that the request to list a broker's transactional ids has failed.
type UnlistedError struct{ error }

func (e UnlistedError) Unwrap() error { return e.error }

// TxnsAtBroker lists the broker's transactional ids. The argument own lists ids that are known to be kcoord's, which saves
// looking up their owner.
func (in *Inspector) TxnsAtBroker(ctx context.Context, filter txn.List, own []ListedTxn) ([]ListedTxn, error) {
	b := in.Brokers()
	if b == nil {
		return nil, nil
	}
	req := kmsg.NewPtrListTransactionsRequest()
	req.StateFilters, req.ProducerIDFilters = filter.States, filter.ProducerIDs
	if filter.LongerThan >= 0 {
		req.DurationFilterMillis = filter.LongerThan.Milliseconds()
	}
	listCtx, cancel := context.WithTimeout(ctx, topicinfo.Timeout)
	defer cancel()
	all, listErr := cluster.ListTransactions(listCtx, b, req)
	if listErr != nil {
		listErr = UnlistedError{topicinfo.Explain(listErr)}
	} else if !hasProducers(all, filter.ProducerIDs) {
		listErr = CheckNoHiddenTxns(listCtx, b)
	}
	if filter.LongerThan >= 0 { // the broker also lists ended transactions that began long ago
		all = slices.DeleteFunc(all, func(t ListedTxn) bool { return !IsOpen(t.TransactionState) })
	}
	isOwn := map[string]bool{}
	for _, t := range own {
		isOwn[t.TransactionalID] = true
	}
	all, _, err := keepBrokers(ctx, in, entity.Txn, all, func(t ListedTxn) string { return t.TransactionalID }, filter.Pattern,
		func(id string) bool { return isOwn[id] })
	if errors.Is(listErr, ErrHiddenTxns) { // commands only warn of hidden ids, so this error must not mask a real failure
		return all, cmp.Or(err, listErr)
	}
	return all, cmp.Or(listErr, err)
}

// hasProducers reports whether the filter has producer ids, and all of them appear in the list.
func hasProducers(listed []ListedTxn, filter []int64) bool {
	isListed := map[int64]bool{}
	for _, t := range listed {
		isListed[t.ProducerID] = true
	}
	return len(filter) > 0 && !slices.ContainsFunc(filter, func(id int64) bool { return !isListed[id] })
}

// OpenIDs returns the ids that have an open transaction.
func OpenIDs(listed []ListedTxn) (ids []string) {
	for _, l := range listed {
		if IsOpen(l.TransactionState) {
			ids = append(ids, l.TransactionalID)
		}
	}
	return ids
}

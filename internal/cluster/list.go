package cluster

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// ListGroups lists all groups.
func ListGroups(ctx context.Context, b Brokers) ([]*Group, error) {
	return ListGroupsExcept(ctx, b, func(string) bool { return false })
}

// ListGroupsExcept is like ListGroups, but spends no memory on the groups that it skips.
func ListGroupsExcept(ctx context.Context, b Brokers, isSkipped func(id string) bool) (all []*Group, err error) {
	err = VisitGroups(ctx, b, func(g Group) {
		if !isSkipped(g.Group) {
			all = append(all, new(g))
		}
	})
	return all, err
}

// VisitGroups is like ListGroups, but passes each group to visit instead of collecting the groups.
func VisitGroups(ctx context.Context, b Brokers, visit func(Group)) error {
	return visitListed(ctx, b, kmsg.NewPtrListGroupsRequest(), visit)
}

func visitListed(ctx context.Context, b Brokers, req *kmsg.ListGroupsRequest, visit func(Group)) error {
	responses, err := b.Each(ctx, req)
	for i, r := range responses {
		resp := r.(*kmsg.ListGroupsResponse)
		err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
		for _, g := range resp.Groups {
			g.GroupType = cmp.Or(g.GroupType, ClassicGroup)
			visit(Group{ListGroupsResponseGroup: g, coordinator: i})
		}
	}
	return err
}

// ListTransactions lists the transactional ids that match a request.
func ListTransactions(ctx context.Context, b Brokers, req *kmsg.ListTransactionsRequest) (all []kmsg.ListTransactionsResponseTransactionState, err error) {
	responses, err := b.Each(ctx, req)
	for _, r := range responses {
		resp := r.(*kmsg.ListTransactionsResponse)
		err = cmp.Or(err, kerr.ErrorForCode(resp.ErrorCode))
		all = append(all, resp.TransactionStates...)
	}
	return all, err
}

// ListRequest returns the request that lists all groups or all transactional ids.
func ListRequest(kind entity.Kind) kmsg.Request {
	if kind == entity.Txn {
		return kmsg.NewPtrListTransactionsRequest()
	}
	return kmsg.NewPtrListGroupsRequest()
}

// ListedIDs returns the ids in responses to ListGroups or ListTransactions. It ignores their error codes.
func ListedIDs(responses ...kmsg.Response) (ids []string) {
	for _, resp := range responses {
		switch resp := resp.(type) {
		case *kmsg.ListGroupsResponse:
			for _, g := range resp.Groups {
				ids = append(ids, g.Group)
			}
		case *kmsg.ListTransactionsResponse:
			for _, t := range resp.TransactionStates {
				ids = append(ids, t.TransactionalID)
			}
		}
	}
	return ids
}

package cluster

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/model/entity"
)

// Finding says whether a group or transactional id exists at a broker. The field Has is valid only if Err is nil.
type Finding struct {
	Has bool
	Err error
}

// IsDenied reports whether the sender may not describe the group or transactional id.
func (f Finding) IsDenied() bool {
	return errors.Is(f.Err, kerr.GroupAuthorizationFailed) || errors.Is(f.Err, kerr.TransactionalIDAuthorizationFailed)
}

// LookUp asks a broker whether some groups or transactional ids exist. Only their coordinator can tell. The result has a finding
// for each id.
func LookUp(ctx context.Context, broker kmsg.Requestor, kind entity.Kind, ids []string) (map[string]Finding, error) {
	describe := describeGroups
	if kind == entity.Txn {
		describe = describeTxns
	}
	found, err := describe(ctx, broker, ids)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		switch f, ok := found[id]; {
		case !ok:
			found[id] = Finding{Err: errNoAnswer}
		case errors.Is(f.Err, kerr.InvalidRequest): // the name is invalid
			found[id] = Finding{}
		}
	}
	return found, nil
}

// describeGroups asks a coordinator which of the groups it has. It finds groups of any type.
func describeGroups(ctx context.Context, broker kmsg.Requestor, ids []string) (map[string]Finding, error) {
	all, err := Presences(ctx, broker, ids, Query{Depth: ClassicMembers})
	if err != nil {
		return nil, err
	}
	found := make(map[string]Finding, len(ids))
	for i, p := range all {
		found[ids[i]] = Finding{Has: p.Exists(), Err: p.Err}
	}
	return found, nil
}

// describeTxns asks a coordinator which of the given transactional ids it has.
func describeTxns(ctx context.Context, broker kmsg.Requestor, ids []string) (map[string]Finding, error) {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = ids
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	found := map[string]Finding{}
	for _, t := range resp.TransactionStates {
		f := Finding{Has: t.ErrorCode == 0}
		if t.ErrorCode != kerr.TransactionalIDNotFound.Code {
			f.Err = kerr.ErrorForCode(t.ErrorCode)
		}
		found[t.TransactionalID] = f
	}
	return found, nil
}

package cluster

import (
	"context"
	"errors"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/entity"
)

// Finding says whether a broker has a name. Has means nothing if Err is set.
type Finding struct {
	Has bool
	Err error
}

// IsDenied reports whether the sender may not describe the name.
func (f Finding) IsDenied() bool {
	return errors.Is(f.Err, kerr.GroupAuthorizationFailed) || errors.Is(f.Err, kerr.TransactionalIDAuthorizationFailed)
}

// LookUp asks a broker whether it has names. Only their coordinator can tell. The result has a finding for each id.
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
			found[id] = Finding{Err: errors.New("the broker's response lacks the name")}
		case errors.Is(f.Err, kerr.InvalidGroupID), errors.Is(f.Err, kerr.InvalidRequest):
			found[id] = Finding{}
		}
	}
	return found, nil
}

// describeGroups asks a coordinator whether it has groups of any type. A group that only has offsets is an empty classic
// group. For other types, DescribeGroups answers as if the group did not exist. Only its message tells the difference,
// from version 6 on.
func describeGroups(ctx context.Context, broker kmsg.Requestor, ids []string) (map[string]Finding, error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = ids
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	found := map[string]Finding{}
	unclear := kmsg.NewPtrConsumerGroupDescribeRequest()
	for _, g := range resp.Groups {
		message := ""
		if g.ErrorMessage != nil {
			message = *g.ErrorMessage
		}
		switch {
		case g.ErrorCode != 0 && g.ErrorCode != kerr.GroupIDNotFound.Code:
			found[g.Group] = Finding{Err: kerr.ErrorForCode(g.ErrorCode)}
		case g.ErrorCode == 0 && g.State != "Dead", strings.HasSuffix(message, " is not a classic group."):
			found[g.Group] = Finding{Has: true}
		case strings.HasSuffix(message, " not found."):
			found[g.Group] = Finding{}
		default:
			found[g.Group] = Finding{}
			unclear.Groups = append(unclear.Groups, g.Group)
		}
	}
	if len(unclear.Groups) == 0 {
		return found, nil
	}
	consumers, err := unclear.RequestWith(ctx, broker)
	if errors.Is(err, ErrUnsupported) {
		return found, nil
	} else if err != nil {
		return nil, err
	}
	for _, g := range consumers.Groups {
		switch g.ErrorCode {
		case 0, kerr.TopicAuthorizationFailed.Code:
			found[g.Group] = Finding{Has: g.State != "Dead"}
		case kerr.GroupIDNotFound.Code, kerr.UnsupportedVersion.Code: // Kafka 3 announces the API even if it is off
		default:
			found[g.Group] = Finding{Err: kerr.ErrorForCode(g.ErrorCode)}
		}
	}
	return found, nil
}

// describeTxns asks a coordinator whether it has transactional ids.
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

package owners

import (
	"context"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/kcoord/kcoord/internal/ownership"
)

var internalTopics = [...]string{ownership.Group: "__consumer_offsets", ownership.Txn: "__transaction_state"}

// describeGroups asks a coordinator whether it has groups of any type. A group that only has offsets is an empty classic
// group. For other types, DescribeGroups answers as if the group did not exist. Only its message tells the difference,
// from version 6 on.
func describeGroups(ctx context.Context, s ownership.Sender, node int32, ids []string) (map[string]finding, error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = ids
	resp, err := s.Send(ctx, node, req)
	if err != nil {
		return nil, err
	}
	found := map[string]finding{}
	unclear := kmsg.NewPtrConsumerGroupDescribeRequest()
	for _, g := range resp.(*kmsg.DescribeGroupsResponse).Groups {
		message := ""
		if g.ErrorMessage != nil {
			message = *g.ErrorMessage
		}
		switch {
		case g.ErrorCode != 0 && g.ErrorCode != kerr.GroupIDNotFound.Code:
			found[g.Group] = finding{err: kerr.ErrorForCode(g.ErrorCode)}
		case g.ErrorCode == 0 && g.State != "Dead", strings.HasSuffix(message, " is not a classic group."):
			found[g.Group] = finding{has: true}
		case strings.HasSuffix(message, " not found."):
			found[g.Group] = finding{}
		default:
			found[g.Group] = finding{}
			unclear.Groups = append(unclear.Groups, g.Group)
		}
	}
	if len(unclear.Groups) == 0 {
		return found, nil
	}
	if resp, err = s.Send(ctx, node, unclear); errors.Is(err, ownership.ErrUnsupported) {
		return found, nil
	} else if err != nil {
		return nil, err
	}
	for _, g := range resp.(*kmsg.ConsumerGroupDescribeResponse).Groups {
		switch g.ErrorCode {
		case 0, kerr.TopicAuthorizationFailed.Code:
			found[g.Group] = finding{has: g.State != "Dead"}
		case kerr.GroupIDNotFound.Code, kerr.UnsupportedVersion.Code: // Kafka 3 announces the API even if it is off
		default:
			found[g.Group] = finding{err: kerr.ErrorForCode(g.ErrorCode)}
		}
	}
	return found, nil
}

// describeTxns asks a coordinator whether it has transactional ids.
func describeTxns(ctx context.Context, s ownership.Sender, node int32, ids []string) (map[string]finding, error) {
	req := kmsg.NewPtrDescribeTransactionsRequest()
	req.TransactionalIDs = ids
	resp, err := s.Send(ctx, node, req)
	if err != nil {
		return nil, err
	}
	found := map[string]finding{}
	for _, t := range resp.(*kmsg.DescribeTransactionsResponse).TransactionStates {
		f := finding{has: t.ErrorCode == 0}
		if t.ErrorCode != kerr.TransactionalIDNotFound.Code {
			f.err = kerr.ErrorForCode(t.ErrorCode)
		}
		found[t.TransactionalID] = f
	}
	return found, nil
}

// list returns the names that brokers without the internal topic list. Kafka has none then, so errors do not count. Other
// implementations of its protocol keep their names elsewhere.
func list(ctx context.Context, s ownership.Sender, kind ownership.Kind, live []int32) map[string]bool {
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	var mu sync.Mutex
	var asking sync.WaitGroup
	listed := map[string]bool{}
	for _, node := range live {
		asking.Go(func() {
			var req kmsg.Request = kmsg.NewPtrListGroupsRequest()
			if kind == ownership.Txn {
				req = kmsg.NewPtrListTransactionsRequest()
			}
			resp, _ := s.Send(ctx, node, req)
			mu.Lock()
			defer mu.Unlock()
			switch resp := resp.(type) {
			case *kmsg.ListGroupsResponse:
				for _, g := range resp.Groups {
					listed[g.Group] = true
				}
			case *kmsg.ListTransactionsResponse:
				for _, t := range resp.TransactionStates {
					listed[t.TransactionalID] = true
				}
			}
		})
	}
	asking.Wait()
	return listed
}

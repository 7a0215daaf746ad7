package upstream

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestEachLookupReportsADeniedName(t *testing.T) {
	const lacks = "kcoord's account lacks the right "
	groupDenied, txnDenied := kerr.GroupAuthorizationFailed.Code, kerr.TransactionalIDAuthorizationFailed.Code
	find := func(code int16) kmsg.Response {
		return &kmsg.FindCoordinatorResponse{Coordinators: []kmsg.FindCoordinatorResponseCoordinator{{}, {ErrorCode: code}}}
	}
	group := func(code int16) kmsg.Response {
		return &kmsg.DescribeGroupsResponse{Groups: []kmsg.DescribeGroupsResponseGroup{{}, {ErrorCode: code}}}
	}
	txn := func(code int16) kmsg.Response {
		return &kmsg.DescribeTransactionsResponse{TransactionStates: []kmsg.DescribeTransactionsResponseTransactionState{{}, {ErrorCode: code}}}
	}
	for name, tc := range map[string]struct {
		resp kmsg.Response
		want string
	}{
		"coordinator of a denied group": {find(groupDenied), lacks + describeGroups},
		"coordinator of a denied id":    {find(txnDenied), lacks + describeTxns},
		"denied group":                  {group(groupDenied), lacks + describeGroups},
		"denied id":                     {txn(txnDenied), lacks + describeTxns},
		"unknown group":                 {group(kerr.GroupIDNotFound.Code), ""},
		"unknown id":                    {txn(kerr.TransactionalIDNotFound.Code), ""},
	} {
		var up Broker
		up.denials.observeNames(tc.resp)
		if got := up.MissingRights(); got != tc.want {
			t.Errorf("%s: missing %q, want %q", name, got, tc.want)
		}
	}
}

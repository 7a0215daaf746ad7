package metadataversion

import (
	"testing"

	"github.com/kcoord/kcoord/groupmeta"
	"github.com/kcoord/kcoord/txnlog"
)

func TestPlanCountsOnlyLiveClients(t *testing.T) {
	share := must((&groupmeta.ShareGroupMemberMetadataKey{Group: "g", MemberID: "m"}).AppendTo(nil))
	streams := must((&groupmeta.StreamsGroupMemberMetadataKey{Group: "g", MemberID: "m"}).AppendTo(nil))
	txn := must((&txnlog.TransactionLogKey{TransactionalID: "x"}).AppendTo(nil))
	dead := txnlog.NewTransactionLogValue()
	dead.TransactionStatus = 6
	for name, tc := range map[string]struct {
		record           stored
		deleted, clients int
	}{
		"share member":   {stored{key: share, value: must(new(groupmeta.ShareGroupMemberMetadataValue).AppendTo(nil, 0))}, 1, 1},
		"streams member": {stored{key: streams, value: must(new(groupmeta.StreamsGroupMemberMetadataValue).AppendTo(nil, 0))}, 1, 1},
		"tombstone":      {stored{key: share}, 0, 0},
		"dead id":        {stored{log: TransactionsLog, key: txn, value: must(dead.AppendTo(nil, 0))}, 1, 0},
		"unreadable id":  {stored{log: TransactionsLog, key: txn, value: []byte{0, 0}}, 1, 0},
		// In the log of groups, type 3 is a consumer group.
		"unknown type": {stored{log: TransactionsLog, key: []byte{0, 3}, value: []byte{0, 0}}, 1, 0},
	} {
		plan := planOf([]stored{tc.record}, TargetOf(Latest), TargetOf(V0_10_0_IV0))
		if int(plan.Deleted) != tc.deleted || int(plan.FatalClients) != tc.clients || plan.DeletedConsumerGroups != 0 {
			t.Errorf("%s: %+v", name, plan)
		}
	}
}

func TestSameVersionNeedsNoReleaseInBetween(t *testing.T) {
	to, err := ParseTarget("3.3.2")
	if err != nil {
		t.Fatal(err)
	}
	plan := planOf(nil, TargetOf(to.Version), to)
	if plan.Via != (Release{}) {
		t.Errorf("the plan goes via %v", plan.Via)
	}
}

// TestProducerSurvivesOtherLosses loses a field that an open transaction of version 2 does not need.
func TestProducerSurvivesOtherLosses(t *testing.T) {
	v := txnlog.NewTransactionLogValue()
	v.TransactionStatus, v.ClientTransactionVersion = 1, 2
	isFatal := new(Fatal).producer(must(v.AppendTo(nil, 1)), PreviousProducerID)
	if isFatal {
		t.Error("the plan says that the producer stops")
	}
}

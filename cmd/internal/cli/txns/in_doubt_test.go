package txns

import (
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
)

func TestAbortOfAllLeavesOutALoggedCommit(t *testing.T) {
	resp := &adminpb.ListInDoubtResponse{Transactions: []*adminpb.AbortPlan{{ProducerId: 7, MayBeCommit: true}, {ProducerId: 8}}}
	err := cli.JoinErrors(leaveOutCommits(resp))
	if left := resp.GetTransactions(); len(left) != 1 || left[0].GetProducerId() != 8 || cli.PrintError(err) != 3 {
		t.Errorf("aborts %v, with the error %v", left, err)
	}
}

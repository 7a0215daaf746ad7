package groups

import (
	"fmt"
	"strings"
	"testing"

	"github.com/kcoord/kcoord/api/admin/adminpb"
)

func TestEachRefusedGroupGetsItsOwnSteps(t *testing.T) {
	resp := &adminpb.ListMemberChecksResponse{}
	for i := range 7 {
		resp.Checks = append(resp.Checks, &adminpb.MemberCheck{Group: fmt.Sprint("g", i), Outcome: "refused", Refusals: 1, NextStep: fmt.Sprint("step ", i)})
	}
	got := memberCheckNotes(resp, 100)
	for _, want := range []string{"Group \"g0\":\n1. step 0", "Group \"g4\":\n1. step 4", "2 more groups may need other steps", "#lift-a-refusal"} {
		if !strings.Contains(got, want) {
			t.Errorf("the notes lack %q:\n%s", want, got)
		}
	}
}

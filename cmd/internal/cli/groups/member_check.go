package groups

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin"
	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/usererror"
	"github.com/kcoord/kcoord/internal/table"
)

type memberCheckCommand struct{}

// Run lists the groups that commit in transactions without a member. It fails after an incomplete list.
func (memberCheckCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ListMemberChecks(ctx, &adminpb.ListMemberChecksRequest{})
		if status.Code(err) == codes.Unimplemented && !admin.IsOldLeader(err) {
			return usererror.Errorf("the server on %s does not list commits without a member: upgrade it to kcoord 0.6.0 or later", a.Admin)
		}
		if err != nil {
			return err
		}
		t := table.New("GROUP", "CHECK", "CLIENT-ID", "HOST", "TRANSACTIONAL-ID", "LAST-SEEN")
		for _, c := range resp.GetChecks() {
			t.Row(c.GetGroup(), formatCheck(c), c.GetClientId(), c.GetClientHost(), c.GetTransactionalId(), cli.FormatTime(c.GetLastSeenMs()))
		}
		if err := a.Print(resp, t, "kcoord knows no group that commits in transactions without a member."); err != nil {
			return err
		}
		if err := a.PrintNote(memberCheckNotes(resp, cmp.Or(cli.OutputStyle(a.Output).Width, 100))); err != nil {
			return err
		}
		if reason := resp.GetIncomplete(); reason != "" {
			return fmt.Errorf("the list is incomplete: %s", reason)
		}
		return nil
	})
}

func formatCheck(c *adminpb.MemberCheck) string {
	isAtBroker, isRefused := c.GetOutcome() == admin.OwnerBroker, c.GetOutcome() == "refused"
	switch {
	case isAtBroker && c.GetExempt():
		return "broker, exempt"
	case isAtBroker:
		return "broker, refused if taken"
	case isRefused && c.GetExempt():
		return "exempt, still refused"
	case isRefused && c.GetRefusals() == 0:
		return "would be refused"
	}
	return c.GetOutcome()
}

// memberCheckNotes returns the next step for one group of each kind, and the limits of the list.
func memberCheckNotes(resp *adminpb.ListMemberChecksResponse, width int) string {
	var examples []*adminpb.MemberCheck
	groups := map[string]int{}
	for _, c := range resp.GetChecks() {
		kind := formatCheck(c)
		groups[kind]++
		if groups[kind] == 1 && c.GetNextStep() != "" {
			examples = append(examples, c)
		}
	}
	var text strings.Builder
	for _, c := range examples {
		step := fmt.Sprintf("Group %q: %s", c.GetGroup(), table.Plain(c.GetNextStep()))
		if others := groups[formatCheck(c)] - 1; others > 0 {
			step += fmt.Sprintf(" Do the same for %s with %q.", table.Count(int64(others), "more group"), formatCheck(c))
		}
		fmt.Fprintf(&text, "\n%s\n", wrap(step, width))
	}
	limits := fmt.Sprintf("The list lacks commits that bypass kcoord, and those that were accepted before its last start or election, at %s.",
		cli.FormatTime(resp.GetSinceMs()))
	return text.String() + "\n" + wrap(limits, width)
}

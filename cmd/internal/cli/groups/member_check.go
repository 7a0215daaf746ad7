package groups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/text/table"
)

type memberCheckCommand struct{ cli.PatternFlag }

// Run lists the groups whose transactional commits name no member. If the list is incomplete, it prints the list and then fails.
func (m memberCheckCommand) Run(ctx context.Context, a *cli.AdminFlags) error {
	selector, err := cli.NewSelector(m.Pattern)
	if err != nil {
		return err
	}
	return a.CallAPI(ctx, func(ctx context.Context, api cli.API) error {
		resp, err := api.ListMemberChecks(ctx, &adminpb.ListMemberChecksRequest{})
		if err != nil {
			return err
		}
		noun := "group"
		if len(m.Pattern) > 0 {
			noun = "matching group"
			resp.Checks = slices.DeleteFunc(resp.Checks, func(c *adminpb.MemberCheck) bool { return !selector.Matches(c.GetGroup()) })
		}
		t := table.New("GROUP", "CHECK", "CLIENT-ID", "HOST", "TRANSACTIONAL-ID", "LAST-SEEN")
		for _, c := range resp.GetChecks() {
			t.Row(c.GetGroup(), cli.FormatCheck(c), c.GetClientId(), c.GetClientHost(), c.GetTransactionalId(), cli.FormatTime(c.GetLastSeenMs()))
		}
		if err := a.Print(resp, t, "kcoord knows no "+noun+" that commits in transactions without a member."); err != nil {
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

// maxStepsPerKind keeps the notes short if many groups have the same result.
const maxStepsPerKind = 5

// memberCheckNotes returns the next steps for each group, and a note on what the list of groups leaves out. Groups never share a
// list of steps: one group may need a step that another does not, and without that step its consumers can skip records.
func memberCheckNotes(resp *adminpb.ListMemberChecksResponse, width int) string {
	var text strings.Builder
	var omitted int64
	shown := map[string]int{}
	for _, c := range resp.GetChecks() {
		if c.GetNextStep() == "" {
			continue
		}
		kind := cli.FormatCheck(c)
		if shown[kind] == maxStepsPerKind {
			omitted++
			continue
		}
		shown[kind]++
		fmt.Fprintf(&text, "\nGroup %q:\n", c.GetGroup())
		text.WriteString(formatSteps(strings.Split(c.GetNextStep(), "\n"), width))
	}
	if omitted > 0 {
		fmt.Fprintf(&text, "\n%s may need other steps. Add -o yaml to see them.\n", table.Count(omitted, "more group"))
	}
	if len(shown) > 0 {
		text.WriteString("\nThe manual explains these steps:\n" +
			"https://github.com/kcoord/kcoord/blob/main/docs/coordinator/transactional-commits.md#lift-a-refusal\n")
	}
	limits := fmt.Sprintf("The list lacks commits that bypass kcoord, and those that were accepted before its last start or election, at %s.",
		cli.FormatTime(resp.GetSinceMs()))
	return text.String() + "\n" + wrap(limits, width)
}

// formatSteps returns a numbered list.
func formatSteps(steps []string, width int) string {
	const indent = "   "
	var text strings.Builder
	for i, step := range steps {
		lines := wrap(table.Plain(step), width-len(indent))
		fmt.Fprintf(&text, "%d. %s\n", i+1, strings.ReplaceAll(lines, "\n", "\n"+indent))
	}
	return text.String()
}

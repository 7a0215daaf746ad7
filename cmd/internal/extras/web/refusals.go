package web

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/model/membercheck"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// fetchMemberChecks calls ListMemberChecks in the background: see fetch. In watch-only mode, kcoord checks no commits, so
// fetchMemberChecks does nothing.
func fetchMemberChecks(ctx context.Context, v *view, resp **adminpb.ListMemberChecksResponse, req *adminpb.ListMemberChecksRequest) {
	if !v.Node.GetWatchesOnly() {
		fetch(ctx, v, "refused groups", resp, v.api.ListMemberChecks, req)
	}
}

// checkRank returns the sort key of a group's member check. The key is lower for a group that needs attention sooner.
func checkRank(c *adminpb.MemberCheck) int {
	switch {
	case c.GetRefusals() > 0:
		return 0
	case !c.GetExempt():
		return 1
	}
	return 2
}

// step is a thing to do. Its command may be empty.
type step struct{ Text, Command string }

// Steps tells the operator what to do about a group's refused commits. It splits the server's advice into steps, and gives a
// button to two known commands: groups cure and groups give-back. It does not search the advice for other commands, because the
// advice may contain the group's name, which a client has chosen.
func (t *transactionsView) Steps(c *adminpb.MemberCheck) (steps []step) {
	commands := []string{membercheck.CureCommand(c.GetGroup()), shell.Command("kcoord groups give-back %s", shell.Pattern(c.GetGroup()))}
	for line := range strings.Lines(c.GetNextStep()) {
		s := step{Text: strings.TrimSpace(line)}
		for _, command := range commands {
			if before, has := strings.CutSuffix(s.Text, " "+command); has {
				s = step{strings.TrimSuffix(before, ":") + ":", t.Advice(command)}
			}
		}
		steps = append(steps, s)
	}
	return steps
}

// refusedCheck describes the group's refused commits. It returns nil if the group needs no cure.
func (g *groupView) refusedCheck() *adminpb.MemberCheck {
	for _, c := range g.refused.GetChecks() {
		if c.GetGroup() == g.ID {
			return c
		}
	}
	return nil
}

// NeedsCure reports whether kcoord refuses to change the group's offsets until a cure.
func (g *groupView) NeedsCure() bool { return g.refusedCheck() != nil }

// refusal returns a finding if kcoord has refused transactional commits of the group because they named no member. It returns nil
// if a finding in shown already suggests the command kcoord groups cure.
//
// The admin API has its own finding for refused commits, but lacks it while the broker is down, and for a group that lag.rules ignores.
func (g *groupView) refusal(shown []finding) []finding {
	cure := g.Advice(membercheck.CureCommand(g.ID))
	c := g.refusedCheck()
	if c == nil || slices.ContainsFunc(shown, func(f finding) bool { return f.Command == cure }) {
		return nil
	}
	return []finding{{
		Key: "refusal", Tone: "warn", Command: cure, Note: "Stop the application before you run this command. It shows its plan and asks first.",
		Text: fmt.Sprintf("kcoord has refused %s without a member, the last one from %s, %s ago.",
			count(c.GetRefusals(), "transactional commit"), cmp.Or(client("", c.GetClientId(), c.GetClientHost()), "a client"), g.Ago(c.GetLastSeenMs())),
	}}
}

package groups

import (
	"fmt"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/table"
)

func isRunning(r *adminpb.Rebalance) bool { return r != nil && r.DurationMs == nil }

// formatRebalance describes a rebalance that is running or has ended, with a line for each property.
func formatRebalance(r *adminpb.Rebalance) string {
	var text string
	line := func(name, value string) { text += property(name, value) }
	if isRunning(r) {
		line("rebalances since", cli.FormatTime(r.GetBeganMs()))
	} else {
		line("last rebalance", fmt.Sprintf("%s, took %s", cli.FormatTime(r.GetBeganMs()), formatMillis(r.GetDurationMs())))
	}
	line("cause", r.GetCause())
	if r.GetMemberId() != "" {
		line("member", r.GetMemberId()+" at "+r.GetClientHost())
	}
	if r.GetReason() != "" {
		line("client's reason", r.GetReason())
	}
	if r.GetLateMembers() > 0 {
		line("removed", formatLate(r))
	}
	return text
}

func formatLate(r *adminpb.Rebalance) string {
	return table.Count(int64(r.GetLateMembers()), "member") + " that did not join in time"
}

// formatCause describes in one line why a group has rebalanced, and which member caused it.
func formatCause(r *adminpb.Rebalance) string {
	text := r.GetCause()
	if r.GetMemberId() != "" {
		text += fmt.Sprintf(": %s at %s", r.GetMemberId(), r.GetClientHost())
	}
	if r.GetReason() != "" {
		text += fmt.Sprintf(" (%s)", r.GetReason())
	}
	if r.GetLateMembers() > 0 {
		text += "; removed " + formatLate(r)
	}
	return table.Plain(text)
}

func formatMillis(ms int64) string { return (time.Duration(ms) * time.Millisecond).String() }

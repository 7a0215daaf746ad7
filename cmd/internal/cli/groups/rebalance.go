package groups

import (
	"fmt"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/cmd/internal/extras/history"
)

func isRunning(r *adminpb.Rebalance) bool { return r != nil && r.DurationMs == nil }

// formatRebalance describes a rebalance that is running or has ended, with a line for each property. The duration may be missing
// if the broker owns the group, because the broker does not store durations.
func formatRebalance(r *adminpb.Rebalance, isAtBroker bool) string {
	var text string
	line := func(name, value string) { text += property(name, value) }
	switch {
	case isRunning(r):
		line("rebalances since", cli.FormatTime(r.GetBeganMs()))
	case isAtBroker && r.GetDurationMs() == 0:
		line("last rebalance", cli.FormatTime(r.GetBeganMs()))
	default:
		line("last rebalance", fmt.Sprintf("%s, took %s", cli.FormatTime(r.GetBeganMs()), history.FormatMillis(r.GetDurationMs())))
	}
	line("cause", r.GetCause())
	if r.GetMemberId() != "" {
		line("caused by", r.GetMemberId()+" at "+r.GetClientHost())
	}
	if r.GetReason() != "" {
		line("client's reason", r.GetReason())
	}
	if r.GetLateMembers() > 0 {
		line("removed", history.FormatLate(r))
	}
	return text
}

package cli

import (
	"math"
	"slices"
	"strings"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/internal/text/table"
)

// NotesOf returns notes about a group for the user. They say how the setting lag.rules affects the group, and when the group will
// have caught up.
func NotesOf(g *adminpb.DescribedGroup) (notes []string) {
	if g.GetIgnored() {
		return []string{"kcoord ignores this group, so it has no findings and fires no alerts. The setting lag.rules decides that. By default it ignores the groups of Kafka's console tools."}
	}
	if g.CatchUpSeconds != nil {
		notes = append(notes, "At its recent pace, the group will have caught up in "+FormatEstimate(g.GetCatchUpSeconds())+".")
	}
	if g.LateAfterSeconds != nil {
		notes = append(notes, "The setting lag.rules lets records wait "+FormatLagTime(g.LateAfterSeconds)+" before this group is late.")
	}
	var topics []string
	for _, o := range slices.Concat(g.GetOffsets(), g.GetUncommitted()) {
		if o.GetIgnored() {
			topics = append(topics, o.GetTopic())
		}
	}
	if len(topics) > 0 {
		slices.Sort(topics)
		notes = append(notes, "The setting lag.rules leaves these topics out of lists, findings and metrics: "+strings.Join(slices.Compact(topics), ", ")+".")
	}
	return notes
}

// FormatEstimate formats a rough duration, such as "about 3 hours".
func FormatEstimate(seconds float64) string {
	const minute, hour, day = 60, 3600, 86_400
	n, unit := seconds/minute, "minute"
	if seconds >= 2*day {
		n, unit = seconds/day, "day"
	} else if seconds >= 2*hour {
		n, unit = seconds/hour, "hour"
	}
	return "about " + table.Count(int64(max(math.Round(n), 1)), unit)
}

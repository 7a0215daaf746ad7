package history

import (
	"fmt"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/adminpb"
	"github.com/kcoord/kcoord/cmd/internal/cli"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/table"
)

// FormatEvent returns a paragraph about an event.
func FormatEvent(e *adminpb.GroupEvent) string {
	at := cli.FormatTime(e.GetAtMs())
	past := e.GetRebalance()
	if past == nil {
		text := at + "  " + table.Plain(formatKind(e)+formatBy(e)) + "\n"
		if len(e.GetChanges()) > 0 {
			text += "  " + table.Plain(formatPartitions(e.GetChanges())) + "\n"
		}
		if next := e.GetSuccessor(); next != nil {
			text += "  " + cli.FormatSuccessor(next) + "\n"
		}
		return text
	}
	outcome, r := fmt.Sprint("generation ", past.GetGeneration()), past.GetRebalance()
	if past.GetInterrupted() {
		outcome = "interrupted"
	}
	if e.Source == nil {
		outcome += " after " + FormatMillis(r.GetDurationMs())
	} else if past.GetGeneration() < 0 {
		outcome = "rebalanced"
	}
	text := fmt.Sprintf("%s  %s%s: %s\n", at, outcome, formatCount(e), FormatCause(r))
	for _, id := range past.GetLeft() {
		line := id
		if because := past.GetLeftBecause()[id]; because != "" && because != "left" {
			line += " (" + strings.TrimPrefix(because, "left: ") + ")"
		}
		text += "  left     " + table.Plain(line) + "\n"
	}
	for _, id := range past.GetJoined() {
		text += "  joined   " + table.Plain(id) + "\n"
	}
	return text
}

// formatKind says what has happened, for example "reset (undo)".
func formatKind(e *adminpb.GroupEvent) string {
	text := e.GetKind()
	if e.GetDetail() != "" {
		text += " (" + e.GetDetail() + ")"
	}
	return text + formatCount(e)
}

func formatCount(e *adminpb.GroupEvent) string {
	if e.GetCount() > 1 {
		return fmt.Sprintf(" (%d times)", e.GetCount())
	}
	return ""
}

func formatBy(e *adminpb.GroupEvent) string {
	if author := formatAuthor(e); author != "" {
		return " by " + author
	}
	return ""
}

func originOf(e *adminpb.GroupEvent) history.Origin {
	return history.OriginOf(history.KindNamed(e.GetKind()), e.GetBy() != nil, e.GetDetail())
}

// formatAuthor says what is known about who caused an event. An event from the broker's log does not identify its author.
func formatAuthor(e *adminpb.GroupEvent) string {
	switch {
	case e.GetBy() != nil || e.Source == nil:
		return formatActor(e.GetBy())
	case e.GetMember() != nil:
		return fmt.Sprintf("an unknown client, while %s had the partitions", formatActor(e.GetMember()))
	case !originOf(e).IsByClient():
		return ""
	}
	return "an unknown client"
}

// formatActor names a client or an operator, the verified name first.
func formatActor(a *adminpb.Actor) string {
	var parts []string
	for _, part := range [][2]string{
		{"", a.GetPrincipal()}, {"user ", a.GetUser()}, {"client ", a.GetClientId()}, {"transactional id ", a.GetTransactionalId()}, {"member ", a.GetMemberId()},
	} {
		if part[1] != "" {
			parts = append(parts, part[0]+part[1])
		}
	}
	text := strings.Join(parts, ", ")
	if a.GetMemberId() != "" {
		text += fmt.Sprint(" of generation ", a.GetGeneration())
	}
	if text == "" || a.GetClientHost() == "" {
		return text + a.GetClientHost()
	}
	return text + " at " + a.GetClientHost()
}

// formatPartitions formats the partitions of sorted changes, for example "orders 0-2,5; returns 1".
func formatPartitions(changes []*adminpb.OffsetMove) string {
	var topics []string
	var partitions []int32
	for i, c := range changes {
		partitions = append(partitions, c.GetPartition())
		if i == len(changes)-1 || changes[i+1].GetTopic() != c.GetTopic() {
			topics, partitions = append(topics, c.GetTopic()+" "+cli.FormatRanges(partitions)), nil
		}
	}
	return strings.Join(topics, "; ")
}

// FormatLate says how many members a rebalance has removed because they did not join in time.
func FormatLate(r *adminpb.Rebalance) string {
	return table.Count(int64(r.GetLateMembers()), "member") + " that did not join in time"
}

// FormatCause describes in one line why a group has rebalanced, and which member caused it.
func FormatCause(r *adminpb.Rebalance) string {
	text := r.GetCause()
	if r.GetMemberId() != "" {
		text += fmt.Sprintf(": %s at %s", r.GetMemberId(), r.GetClientHost())
	}
	if r.GetReason() != "" {
		text += fmt.Sprintf(" (%s)", r.GetReason())
	}
	if r.GetLateMembers() > 0 {
		text += "; removed " + FormatLate(r)
	}
	return table.Plain(text)
}

// FormatMillis formats a duration.
func FormatMillis(ms int64) string { return (time.Duration(ms) * time.Millisecond).String() }

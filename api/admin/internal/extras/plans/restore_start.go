package plans

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// After a restart, kcoord does not know which clients have been committing. So it can mistake a small forward reset around the
// restart for a consumer's commit. The plan of an undo warns of this, but only for the latest restart, because the times of
// earlier restarts are not known.

func describeStart(start time.Time) string {
	return fmt.Sprintf("kcoord can miss a small forward reset within %.0f minutes of each start or election, and the latest one was at %s",
		history.MaxStartPause.Minutes(), inspect.FormatEventTime(start))
}

// startAdvice returns a warning that the history may lack a reset of the group's offsets. A reset around kcoord's latest restart
// can look like an ordinary commit. The argument after limits the warning to resets later than that time. If no such reset is
// possible, startAdvice returns "".
func (pl *Planner) startAdvice(ctx context.Context, req *Restore, g *inspect.Group, after time.Time) string {
	n := pl.Inspector.Node()
	if n == nil || !n.HasHistory() || g.IsAtBroker || req.isOneOfMany || req.Moment != BeforeLatestChange {
		return ""
	}
	start := n.OpenedAt()
	if !after.Before(start) || g.LastCommit.Before(start) {
		return ""
	}
	events, err := inspect.ReadHistory(ctx, n, req.Group, history.Query{Kinds: restore.Evidence})
	if err != nil {
		return describeStart(start)
	}
	at, hasExisted := restore.BeforeStart(events, start)
	if !hasExisted {
		return ""
	}
	format, values := "kcoord offsets restore %s --at "+inspect.FormatEventTime(at), []any{req.Group}
	for _, t := range req.Partitions {
		var numbers []string
		for _, number := range t.Partitions {
			numbers = append(numbers, strconv.Itoa(int(number)))
		}
		format, values = format+" --topic %s", append(values, strings.TrimSuffix(t.Topic+":"+strings.Join(numbers, ","), ":"))
	}
	return fmt.Sprintf("%s: to go back before such a reset, which repeats records, run `%s`", describeStart(start), shell.Command(format, values...))
}

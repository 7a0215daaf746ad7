package plans

import (
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/history/restore"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/shell"
	"github.com/kcoord/kcoord/internal/table"
)

func choiceWarnings(req *RestoreMany, c restore.Choice) (warnings []string) {
	name := func(batches []*restore.Batch) string {
		return table.List(batches, len(batches), 5, func(b *restore.Batch) string {
			return fmt.Sprintf("%s at %s", groupNames(b.Groups()), inspect.FormatEventTime(b.First()))
		})
	}
	if req.Since.IsZero() && len(c.Batches) == 1 && !c.Batches[0].IsExact() {
		warnings = append(warnings, "only their times suggest that these changes belong to one command: check the groups, or choose the changes with --since and --until")
	}
	if len(c.Nearby) > 0 {
		since := slices.MinFunc([]time.Time{c.Nearby[0].First(), c.Batches[0].First()}, time.Time.Compare)
		warnings = append(warnings, fmt.Sprintf("the plan leaves out changes that may belong to the same command (%s): to include them, add --since %s",
			name(c.Nearby), inspect.FormatEventTime(since)))
	}
	if len(c.Later) > 0 {
		warnings = append(warnings, fmt.Sprintf("the plan does not reverse later changes of single groups (%s): to include them, add --since %s",
			name(c.Later), inspect.FormatEventTime(c.Batches[0].First())))
	}
	return warnings
}

// warnOfGaps names the groups that the plan lacks, although their history may have lost a change since the first batch.
func warnOfGaps(gapEnds map[string]time.Time, first *restore.Batch, chosen map[string]chosenChanges) []string {
	var ids []string
	for id, end := range gapEnds {
		if _, isChosen := chosen[id]; !isChosen && end.After(first.First()) {
			ids = append(ids, id)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	slices.Sort(ids)
	return []string{fmt.Sprintf("the history of some groups has a gap (%s), so the plan may lack their changes: %s", groupNames(ids), compareAdvice(first.First()))}
}

// compareAdvice has the command that shows the offsets just before a time.
func compareAdvice(at time.Time) string {
	return fmt.Sprintf("compare it with `%s`", shell.Command("kcoord offsets restore --all-groups --at %s --dry-run", inspect.FormatEventTime(at.Add(-time.Second))))
}

// warnOfUnnoticed warns if another tool has reset groups of the broker. Kafka's log names no senders, so a short step forward
// in a group without members may have no event.
func (pl *Planner) warnOfUnnoticed(req *RestoreMany, batches []*restore.Batch, chosen map[string]chosenChanges) []string {
	resets := slices.DeleteFunc(slices.Clone(batches), func(b *restore.Batch) bool { return b.IsExact() || !b.Changes[0].IsCommit })
	n := pl.Inspector.Node()
	if len(resets) == 0 || !inspect.IsWatching(n) {
		return nil
	}
	before := resets[0].First()
	var suspects []string
	visit := func(g lag.Scanned) {
		if _, isChosen := chosen[g.ID]; isChosen || g.Members > 0 || !req.selects(g.ID) {
			return
		}
		if slices.ContainsFunc(resets, func(b *restore.Batch) bool { return b.IsAround(g.Committed) }) {
			suspects = append(suspects, g.ID)
			if g.Committed.Before(before) {
				before = g.Committed
			}
		}
	}
	for shard := range int(n.Partitions()) {
		_ = n.Watcher().Scan(shard, visit) // the suspects are only examples
	}
	var examples string
	if len(suspects) > 0 {
		slices.Sort(suspects)
		examples = fmt.Sprintf(" (these committed at the same time: %s)", groupNames(suspects))
	}
	return []string{fmt.Sprintf("the plan may lack groups that use assign(), because their reset can look like progress%s: %s", examples, compareAdvice(before))}
}

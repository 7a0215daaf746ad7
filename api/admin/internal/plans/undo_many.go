package plans

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/internal/entity"
	"github.com/kcoord/kcoord/internal/history"
	"github.com/kcoord/kcoord/internal/history/restore"
	"github.com/kcoord/kcoord/internal/lag"
	"github.com/kcoord/kcoord/internal/shell"
	"github.com/kcoord/kcoord/internal/table"
)

// chosenChanges are the changes of one group that an undo of many groups reverses.
type chosenChanges struct {
	times []time.Time
	// isDoubtful means that one of them may be an ordinary commit, like all others of its batch.
	isDoubtful bool
}

// chooseChanges decides which changes an undo means. It also reads the groups that are not selected, because a batch would have
// pauses without them.
func (pl *Planner) chooseChanges(ctx context.Context, req *RestoreMany, ids []string, report func(Report) error) (map[string]chosenChanges, error) {
	changes, gapEnds, err := pl.readChanges(ctx, req, ids, report)
	if err != nil {
		return nil, err
	}
	var choice restore.Choice
	var when string
	switch {
	case !req.Since.IsZero():
		choice, when = restore.ChooseBetween(changes, req.Since, req.Until), " in that time"
	case req.Each.Moment == BeforeChange:
		choice, when = restore.ChooseAt(restore.Batches(changes), req.Each.Time), " at exactly "+inspect.FormatEventTime(req.Each.Time)
	default:
		choice = restore.ChooseLatest(restore.Batches(changes))
	}
	if err := report(Report{Reverses: choice.Batches, Candidates: choice.Candidates, Warnings: choiceWarnings(req, choice)}); err != nil {
		return nil, err
	}
	switch {
	case choice.Unclear != "":
		return nil, status.Errorf(codes.FailedPrecondition, "%s: choose one row with --event TIME, or several with --since TIME and --until TIME", choice.Unclear)
	case len(choice.Batches) == 0:
		return nil, status.Errorf(codes.NotFound, "the history has no change of the selected offsets%s: to go back to a time, use kcoord offsets restore", when)
	}
	chosen := map[string]chosenChanges{}
	for _, b := range choice.Batches {
		isDoubtful := !req.Since.IsZero() && b.IsDoubtful()
		for _, c := range b.Changes {
			if c.IsSelected {
				earlier := chosen[c.Group]
				chosen[c.Group] = chosenChanges{append(earlier.times, c.At), earlier.isDoubtful || isDoubtful}
			}
		}
	}
	return chosen, report(Report{Warnings: slices.Concat(pl.warnOfUnnoticed(req, choice.Batches, chosen), warnOfGaps(gapEnds, choice.Batches[0], chosen))})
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

// readChanges also returns the end of the latest gap in the history of each selected group that has one.
func (pl *Planner) readChanges(ctx context.Context, req *RestoreMany, ids []string, report func(Report) error) (all []restore.GroupChange, gapEnds map[string]time.Time, _ error) {
	var mu sync.Mutex
	gapEnds = map[string]time.Time{}
	progress := Report{Step: "reading the history", Total: len(ids)}
	for some := range slices.Chunk(ids, groupsAtOnce) {
		changes, err := concurrently(some, func(id string) ([]restore.GroupChange, error) {
			events, _, err := pl.Inspector.JudgedEvents(ctx, pl.Broker, id, time.Time{}, pl.Broker.Timeout) // the plans have the warnings
			isSelected := req.selects(id)
			for _, e := range events {
				if isSelected && e.EndsLostTime() {
					mu.Lock()
					gapEnds[id] = e.At
					mu.Unlock()
				}
			}
			return restore.ChangesOf(id, events, func(p restore.Partition) bool { return isSelected && req.Each.Partitions.Has(p.Topic, p.Number) }), err
		})
		progress.Done += len(some)
		if err := cmp.Or(err, report(progress)); err != nil {
			return nil, nil, err
		}
		all = append(all, slices.Concat(changes...)...)
	}
	return all, gapEnds, nil
}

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

// undoChosen finds the targets for one of many groups.
func (p *restorePlanner) undoChosen(chosen chosenChanges, offsets map[entity.TopicPartition]int64) (restore.Result, error) {
	r, changedAgain := restore.UndoChosen(p.Events, chosen.times, p.isWanted, offsets)
	if r.Reverses.Kind != 0 && len(r.Targets) == 0 && r.Created == nil {
		return r, errUnchanged
	}
	advice := fmt.Sprintf("see `%s`", shell.Command("kcoord offsets history %s", p.group))
	if changedAgain != nil {
		p.risks = append(p.risks, risk{fmt.Sprintf("another command has changed %s of group %q since", partitionNames(changedAgain), p.group), advice})
	}
	doubt := fmt.Sprintf("the change of group %q may be a consumer's ordinary commit", p.group)
	if chosen.isDoubtful {
		p.risks = append(p.risks, risk{doubt, advice})
	} else if r.Reverses.Doubt == history.Possible {
		p.warn("%s", doubt)
	}
	return r, p.undo(r, "change of offsets at "+inspect.FormatEventTime(chosen.times[0]), "")
}

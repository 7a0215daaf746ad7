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
	"github.com/kcoord/kcoord/internal/shell"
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

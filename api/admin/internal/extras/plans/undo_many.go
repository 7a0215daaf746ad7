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
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/text/shell"
)

// chosenChanges is one group's part of an undo of many groups: the changes to reverse in that group.
type chosenChanges struct {
	times []time.Time // for each change, the time of its first request
	// isDoubtful means that one of these changes may be a consumer's ordinary commit, and so may all other changes in its batch.
	// A batch consists of changes that follow each other closely: see restore.Batches.
	isDoubtful bool
	history    *keptHistory // nil if the plan must read the group's history again
}

// chooseChanges decides which changes an undo of many groups reverses. Changes that follow each other closely form a batch. So
// chooseChanges also reads the groups that are not selected: without their changes, one batch could look like several.
func (pl *Planner) chooseChanges(ctx context.Context, req *RestoreMany, ids []string, report func(Report) error) (map[string]chosenChanges, error) {
	h, err := pl.readChanges(ctx, req, ids, report)
	if err != nil {
		return nil, err
	}
	req = h.byOwnClock(req)
	var choice restore.Choice
	var when string
	switch {
	case !req.Since.IsZero():
		choice, when = restore.ChooseBetween(slices.Clone(h.changes), req.since(), req.Until), " in that time"
	case req.Each.Moment == BeforeChange:
		choice, when = restore.ChooseAt(restore.Batches(h.changes), req.Each.Time), " at exactly "+inspect.FormatEventTime(req.Each.Time)
	default:
		choice = restore.ChooseLatest(restore.Batches(h.changes))
	}
	denied, warnings := h.omittedAsDenied(choice.Batches)
	warnings = slices.Concat(req.Each.warnOfClock(req.Since), warnings, choiceWarnings(req, choice))
	var cause string
	if h.restsOnWrongTimes(req, choice) {
		cause = clockWentBack + "the order of the changes"
	} else if h.hasUnclearRange(req) {
		cause = "kcoord's clock is behind that of this command, so it cannot tell which changes --since and --until include"
	}
	if cause != "" {
		if !req.Each.Force {
			refusal := status.Error(codes.FailedPrecondition, cause+": choose one row with --event TIME; to go by the times anyway, add --force")
			return nil, cmp.Or(report(Report{Candidates: restore.Candidates(restore.Batches(h.changes))}), refusal)
		}
		warnings = append(warnings, cause)
	}
	if err := report(Report{Reverses: choice.Batches, Candidates: choice.Candidates, Warnings: warnings}); err != nil {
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
				chosen[c.Group] = chosenChanges{append(earlier.times, c.At), earlier.isDoubtful || isDoubtful, h.kept[c.Group]}
			}
		}
	}
	omitted, warnings, err := pl.omittedByUndo(ctx, req, h, choice, func(id string) bool { return req.selects(id) && chosen[id].times == nil })
	if err != nil {
		return nil, err
	}
	omitted = append(omitted, denied...)
	if req.Each.Force {
		omitted = slices.DeleteFunc(omitted, func(id string) bool { return chosen[id].times != nil })
	}
	for _, id := range omitted {
		delete(chosen, id)
	}
	return chosen, cmp.Or(report(Report{Warnings: warnings}), reportOmissions(req, omitted, report))
}

// manyHistories has what an undo of many groups needs from the histories of all groups.
type manyHistories struct {
	changes []restore.GroupChange
	gapEnds map[string]time.Time // by selected group: when the latest period that its history does not cover has ended
	denied  []deniedRemoval
	clock   restore.Clock // gets only the events of the selected groups

	kept        map[string]*keptHistory // by selected group
	keptChanges int                     // the size of kept: see maxKeptChanges
}

func (pl *Planner) readChanges(ctx context.Context, req *RestoreMany, ids []string, report func(Report) error) (*manyHistories, error) {
	pauses, err := pl.Inspector.Node().HistoryPauses()
	if err != nil {
		return nil, inspect.HistoryStatus(ctx, err)
	}
	var mu sync.Mutex
	h := &manyHistories{gapEnds: map[string]time.Time{}, kept: map[string]*keptHistory{}}
	topics := pl.cachedTopics(ctx)
	progress := Report{Step: "reading the history", Total: len(ids)}
	var byGroup [][]restore.GroupChange
	for some := range slices.Chunk(ids, groupsAtOnce) {
		changes, err := concurrently(some, func(id string) ([]restore.GroupChange, error) {
			judged, err := pl.Inspector.JudgedHistory(ctx, pl.Broker, id, time.Time{}, pl.Broker.Timeout) // ignore the warnings: each group's plan reports them
			if err != nil {
				return nil, err
			}
			events, isSelected := judged.Events, req.selects(id)
			if isSelected {
				removed, err := findRemovals(events, topics)
				if err != nil {
					return nil, err
				}
				events = removed.withSameTopicsReversible()
				mu.Lock()
				defer mu.Unlock()
				h.addTimes(id, slices.Insert(slices.Clip(events), 0, pauses...), req.Until)
				h.keep(id, judged, pauses)
				h.denied = append(h.denied, removed.deniedOf(id, req)...)
			}
			return restore.ChangesOf(id, events, func(p restore.Partition) bool { return isSelected && req.Each.Partitions.Has(p.Topic, p.Number) }), nil
		})
		progress.Done += len(some)
		if err := cmp.Or(err, report(progress)); err != nil {
			return nil, err
		}
		byGroup = append(byGroup, changes...)
	}
	h.changes = slices.Concat(byGroup...)
	return h, nil
}

// addTimes passes a group's events to h.clock. It also records in h.gapEnds the end of the latest gap, which is a period that the
// group's history does not cover. If the argument until is not zero, addTimes ignores gaps that begin after that time.
func (h *manyHistories) addTimes(id string, events []history.Event, until time.Time) {
	h.clock.Now = latestValidTime()
	h.clock.Add(events)
	for _, e := range events {
		isLater := !until.IsZero() && e.Since.After(until)
		if e.EndsLostTime() && !isLater && e.At.After(h.gapEnds[id]) {
			h.gapEnds[id] = e.At
		}
	}
}

// undoChosen finds the offsets to restore for one group, in an undo of many groups.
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

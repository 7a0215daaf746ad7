package accidents

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/kcoord/kcoord/api/admin/internal/inspect"
	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// past holds a group's history, and the mistakes that package restore has found in it.
type past struct {
	events   []history.Event
	offsets  map[entity.TopicPartition]int64 // the group's current offsets
	mistakes []restore.Mistake               // newest first
	logs     lag.Ranges                      // the offset ranges of the mistakes' topics, as far as they are known
}

// storedKinds are the kinds of history events that are needed to find a group's accidents.
var storedKinds = append([]history.Kind{history.Dismissal}, restore.Evidence...)

func readPast(ctx context.Context, n *coordinator.Node, id string, rules lag.Rules, logs inspect.LogRanges) (*past, error) {
	events, err := n.GroupHistory(ctx, id, history.Query{Kinds: storedKinds, WithCurrent: true})
	if err != nil {
		return nil, err
	}
	events, current := events[:len(events)-1], events[len(events)-1]
	p := &past{offsets: map[entity.TopicPartition]int64{}}
	for _, c := range current.Changes {
		p.offsets[entity.PartitionOf(c.Topic, c.Partition)] = c.After.Offset
	}
	p.events = restore.Judge(events, current, func(topics []string) map[entity.TopicPartition]history.Position {
		ranges, _ := logs.SharedRanges(ctx, topics) // ignore an error: Judge uses the ranges only to mark events as suspicious, never to establish an accident
		return inspect.LogStarts(ranges, topics)
	})
	if !p.clearedAt().IsZero() { // an operator has confirmed the deletion of the group's offsets, so its earlier mistakes no longer matter
		return p, nil
	}
	p.mistakes = restore.Mistakes(p.events, time.Now().Add(-diagnosis.ResetWindow), p.offsets)
	p.mistakes = slices.DeleteFunc(p.mistakes, func(m restore.Mistake) bool {
		return hasOnlyIgnoredTopics(&m.Reverses, rules) || isHarmless(ctx, &m.Reverses, logs)
	})
	var topics []string
	for _, m := range p.mistakes {
		topics = append(topics, topicsOf(&m.Reverses)...)
	}
	p.logs, _ = logs.SharedRanges(ctx, topics)
	return p, nil
}

// isHarmless reports whether a change of offsets concerns only records that no longer exist. That is true of a partition whose
// topic was deleted. It is also true if an undo or `kcoord groups cure` has moved the offset no further than the log start
// offset.
func isHarmless(ctx context.Context, e *history.Event, logs inspect.LogRanges) bool {
	ranges, err := logs.SharedRanges(ctx, topicsOf(e))
	return !slices.ContainsFunc(e.Changes, func(c history.Change) bool {
		log, isKnown := ranges[c.Topic][c.Partition]
		if !isKnown {
			return err != nil || ranges[c.Topic] != nil
		}
		isClamped := (e.Origin() == history.Undone || e.Origin() == history.Cured) && c.After.Offset <= log.Start
		return !isClamped && !restore.IsOtherTopic(c.Before.TopicID, log.TopicID)
	})
}

func hasOnlyIgnoredTopics(e *history.Event, rules lag.Rules) bool {
	return len(slices.DeleteFunc(topicsOf(e), rules.IgnoresTopic)) == 0
}

func topicsOf(e *history.Event) (topics []string) {
	for _, c := range e.Changes {
		topics = append(topics, c.Topic)
	}
	return slices.Compact(topics)
}

// accident describes the group's latest mistake that an undo can reverse. If there is none, it describes the latest mistake.
func (p *past) accident(id string) *lag.Accident {
	a := &lag.Accident{Cleared: p.clearedAt()}
	for i := range p.mistakes {
		reset := p.describe(i)
		if a.Reset.At.IsZero() || reset.CanUndo {
			a.Reset = reset
		}
		if reset.CanUndo || reset.IsGone {
			break
		}
	}
	if !a.Reset.At.IsZero() {
		a.Change = p.changeAt(id, a.Reset.At)
	}
	for _, e := range p.events {
		if e.Kind == history.Reset && e.Standing == history.Fact {
			a.ToolCommit = e.At
		}
	}
	return a
}

// changeAt returns the change that was made to the group's offsets at the given time, or nil.
func (p *past) changeAt(id string, at time.Time) *restore.GroupChange {
	for _, c := range p.changes(id) {
		if c.At.Equal(at) {
			return &c
		}
	}
	return nil
}

func (p *past) changes(id string) []restore.GroupChange {
	return restore.ChangesOf(id, p.events, func(restore.Partition) bool { return true })
}

// clearedAt returns the time of the deletion that left the group without offsets, if an operator has confirmed that deletion.
// Otherwise it returns zero.
func (p *past) clearedAt() time.Time {
	if len(p.offsets) > 0 {
		return time.Time{}
	}
	for _, e := range slices.Backward(p.events) {
		if e.IsConfirmedDeletion() {
			return e.At
		}
		if len(e.Changes) > 0 {
			break
		}
	}
	return time.Time{}
}

// end returns the group's latest event if that event is the group's deletion or expiry, and the group has no offsets now.
// Otherwise it returns nil.
func (p *past) end() *history.Event {
	if len(p.offsets) > 0 || len(p.events) == 0 {
		return nil
	}
	last := &p.events[len(p.events)-1]
	if last.Kind != history.GroupDeleted && last.Kind != history.GroupExpired {
		return nil
	}
	return last
}

// describe returns the facts for the finding about p.mistakes[i].
func (p *past) describe(i int) diagnosis.Reset {
	m := &p.mistakes[i]
	cause, end := &m.Reverses, p.end()
	isGone := i == 0 && end != nil
	if isGone && len(end.Changes) > 0 { // report the deletion or expiry of the group as the cause, even if the mistake began earlier, with skipped records
		cause = end
	}
	r := diagnosis.Reset{
		At: cause.At, By: authorOf(cause.By), Earlier: len(p.mistakes) - i - 1,
		IsGone: isGone, IsGroupDeletion: cause.Kind == history.GroupDeleted, IsRewind: cause.Kind == history.Rewind,
		IsExpiry: cause.Origin() == history.Expiry, MayBeExpiry: cause.Origin() == history.MayHaveExpired,
	}
	if !cause.IsCommit && cause.By == (history.Actor{}) && cause.Source != history.Coordinated && !r.MayBeExpiry {
		r.Cause = cause.Detail
	}
	if !m.IsDefault {
		r.Event = inspect.FormatEventTime(m.Reverses.At)
	}
	changes := slices.DeleteFunc(slices.Clone(m.Reverses.Changes), func(c history.Change) bool { return c.Before.Offset < 0 })
	undone := slices.DeleteFunc(slices.Clone(changes), func(c history.Change) bool { return !p.isChangedByUndo(m, c) })
	r.CanUndo = len(undone) > 0 && !m.MaySkip && (m.IsDefault || m.HasUniqueTime)
	if r.CanUndo {
		changes = undone
	}
	addSizes(&r, changes, m.Reverses.Starts)
	if r.Lost > 0 && r.Forward == 0 { // the consumer only skipped deleted records, and went on at the log start
		r.CanUndo = false
	}
	return r
}

func (p *past) isChangedByUndo(m *restore.Mistake, c history.Change) bool {
	partition := entity.PartitionOf(c.Topic, c.Partition)
	_, isTarget := m.Targets[partition]
	offset, hasOffset := p.offsets[partition]
	isBack := hasOffset && offset == max(c.Before.Offset, p.logs[c.Topic][c.Partition].Start) && c.After.Offset != c.Before.Offset
	return isTarget && !isBack
}

// addSizes counts the records and the partitions of an accident.
func addSizes(r *diagnosis.Reset, changes []history.Change, passed []history.LogStart) {
	starts := map[entity.TopicPartition]int64{}
	for _, s := range passed {
		starts[entity.PartitionOf(s.Topic, s.Partition)] = s.Offset
	}
	for _, c := range changes {
		start, hasStart := starts[entity.PartitionOf(c.Topic, c.Partition)]
		switch from, to := c.Before.Offset, c.After.Offset; {
		case to < 0:
			r.Deleted++
		case hasStart:
			r.Lost += start - from
			r.Forward += max(to-start, 0)
		case to == from:
			r.Rewritten++
		case to < from:
			r.Back += from - to
		case !r.IsRewind: // if a consumer has rewound one partition, its forward moves in the others are ordinary progress
			r.Forward += to - from
		}
	}
}

// authorOf names an actor in a sentence, or returns "" if it is unknown.
func authorOf(a history.Actor) string {
	switch {
	case a.Principal != "" && a.Principal != "User:ANONYMOUS":
		return a.Principal
	case a.User != "":
		return fmt.Sprintf("user %q", a.User)
	case a.ClientID != "":
		return diagnosis.Client{ID: a.ClientID, Host: a.Host}.String()
	}
	return ""
}

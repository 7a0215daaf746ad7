package group

import (
	"bytes"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// This file preserves a group's pace, which is how far its offsets usually advance, across an eviction and a restart. Without the
// pace, the history could not tell a jump of an offset from an ordinary commit.

// SamplesPrefix returns the key prefix of the record that stores a group's recent samples (snapshots of its offsets, taken for
// the history). It returns nil unless the next load of the group should apply that record too.
func (m *Machine) SamplesPrefix(id string) []byte {
	if e := m.dir.Find(id); e == nil || !e.Stored || e.wasLoaded || !m.cfg.History || m.env.ReadSamples == nil || len(id) > history.MaxID {
		return nil
	}
	return history.RecentSamples.PrefixOf(entity.Name{Kind: entity.Group, ID: id})
}

var samplesPrefix = history.RecentSamples.Prefix()

// applySamples runs while a group is being loaded. It estimates how far the group's offsets usually advance, from the history's
// samples (snapshots of the offsets). For each partition, it takes the smallest advance from one sample to the next, or from a
// sample to the committed offset.
func (h *recorder) applySamples(rec *state.Record) {
	if !bytes.HasPrefix(rec.Key, samplesPrefix) || h.m.env.ReadSamples == nil {
		return
	}
	id, _ := history.GroupOfKey(rec.Key)
	g := h.m.hard.Group(id)
	if g == nil || h.m.dir.Has(id) {
		return
	}
	samples := h.m.env.ReadSamples(rec.Value)
	var before []history.Change
	for _, sample := range samples {
		for i, c := range sample.Changes {
			offset, habit := g.HabitOf(c.Topic, c.Partition)
			if habit == nil {
				continue
			}
			habit.LimitUsual(offset - c.After.Offset)
			if i < len(before) && compareChanges(before[i], c) == 0 {
				habit.LimitUsual(c.After.Offset - before[i].After.Offset)
			}
		}
		before = sample.Changes
	}
	for habit := range g.Habits {
		if isQuiet := len(samples) > 1 && habit.Usual() == 0; isQuiet {
			habit.LimitUsual(1)
		}
	}
}

// saveHabits runs before a group is evicted, and keeps a summary of how the group usually commits. restoreHabits reads the
// summary when the group is loaded again. Without the summary, the next commit would look unusual, and get an event in the
// history.
func (h *recorder) saveHabits(e *entry) {
	if g := h.m.hard.Group(e.id); g != nil && h.m.cfg.History {
		e.habit = history.SharedHabit(g.Habits)
	}
}

func (h *recorder) restoreHabits(e *entry) {
	if g := h.m.hard.Group(e.id); g != nil && e.habit != (history.Habit{}) {
		for habit := range g.Habits {
			*habit = e.habit
		}
	}
	e.habit = history.Habit{}
}

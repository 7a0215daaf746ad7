package group

import (
	"bytes"

	"github.com/kcoord/kcoord/coordinator/group/state"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// This file keeps a group's pace through an eviction and a start. Without it, a jump could not be told from an ordinary commit.

// ShareSamples sets the decoder for the record of SamplesPrefix. Without it, the pace of each group is unknown after a start.
func (m *Machine) ShareSamples(read func(value []byte) []history.Event) { m.readSamples = read }

// SamplesPrefix returns the key prefix of a further private record that the next load of a group should apply, or nil.
func (m *Machine) SamplesPrefix(id string) []byte {
	if e := m.dir.Find(id); e == nil || !e.Stored || e.wasLoaded || !m.cfg.History || m.readSamples == nil || len(id) > history.MaxID {
		return nil
	}
	return history.RecentSamples.PrefixOf(entity.Name{Kind: entity.Group, ID: id})
}

var samplesPrefix = history.RecentSamples.Prefix()

// applySamples gives a group that is being loaded the smallest progress between its samples and its offsets as its pace.
func (m *Machine) applySamples(rec *state.Record) {
	if !bytes.HasPrefix(rec.Key, samplesPrefix) || m.readSamples == nil {
		return
	}
	id, _ := history.GroupOfKey(rec.Key)
	g := m.hard.Group(id)
	if g == nil || m.dir.Has(id) {
		return
	}
	samples := m.readSamples(rec.Value)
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

// saveHabits keeps a summary of a group's habits for restoreHabits. Otherwise each eviction would cause an event.
func (m *Machine) saveHabits(e *entry) {
	if g := m.hard.Group(e.id); g != nil && m.cfg.History {
		e.habit = history.SharedHabit(g.Habits)
	}
}

func (m *Machine) restoreHabits(e *entry) {
	if g := m.hard.Group(e.id); g != nil && e.habit != (history.Habit{}) {
		for h := range g.Habits {
			*h = e.habit
		}
	}
	e.habit = history.Habit{}
}

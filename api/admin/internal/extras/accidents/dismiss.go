package accidents

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/kcoord/kcoord/coordinator"
	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/extras/restore"
	"github.com/kcoord/kcoord/internal/model/history"
	"github.com/kcoord/kcoord/internal/panics"
)

// Accident is a change of a group's offsets, such as a reset or a deletion, that an operator can dismiss. See diagnosis.Reset.
type Accident struct {
	Group string
	diagnosis.Reset
	Events []history.EventID
}

// List returns the accidents of some groups. It also returns those that the findings do not show because the group has had a
// later accident. If the argument at is not zero, List returns only the accident at that time, and the accidents that the same
// command has caused in other groups.
func (t *Tracker) List(ctx context.Context, n *coordinator.Node, ids []string, at time.Time) ([]Accident, error) {
	accidents, changes := make([][]Accident, len(ids)), make([][]restore.GroupChange, len(ids))
	logs := newLogCache(t.brokers, nil)
	var reading errgroup.Group
	reading.SetLimit(readers)
	for i, id := range ids {
		reading.Go(func() error {
			return panics.Try(func() error {
				p, err := readPast(ctx, n, id, t.Rules(), logs)
				if err == nil {
					accidents[i], changes[i] = p.dismissible(id), p.changes(id)
				}
				return err
			})
		})
	}
	if err := reading.Wait(); err != nil {
		return nil, err
	}
	if at.IsZero() {
		return slices.Concat(accidents...), nil
	}
	shared := sharedTimes(slices.Concat(changes...), at)
	return slices.DeleteFunc(slices.Concat(accidents...), func(a Accident) bool {
		return !a.At.Equal(at) && !slices.ContainsFunc(shared[a.Group], a.At.Equal)
	}), nil
}

// dismissible returns the accidents of a group that an operator may dismiss, newest first.
func (p *past) dismissible(id string) (all []Accident) {
	for i, m := range p.mistakes {
		r := p.describe(i)
		r.Earlier = 0 // the earlier accidents have their own entries
		all = append(all, Accident{id, r, m.Events})
	}
	return all
}

// sharedTimes finds the command that made the change at the given time. It returns the times of that command's changes, by group.
func sharedTimes(changes []restore.GroupChange, at time.Time) map[string][]time.Time {
	times := map[string][]time.Time{}
	for _, b := range restore.Batches(changes) {
		if slices.ContainsFunc(b.Changes, func(c restore.GroupChange) bool { return c.At.Equal(at) }) {
			for _, c := range b.Changes {
				times[c.Group] = append(times[c.Group], c.At)
			}
		}
	}
	return times
}

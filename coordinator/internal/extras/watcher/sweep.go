package watcher

import (
	"context"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/wait"
)

const (
	// A sweep compares the watcher's copy of each group with the group's coordinator. It begins at most once in sweepInterval.
	// The sweeper does this work in small batches, which these names call rounds. Each batch has up to urgentPerRound urgent
	// groups, and up to groupsPerRound others.
	roundPause     = 2 * time.Second
	groupsPerRound = 200
	urgentPerRound = 2000
	sweepInterval  = 30 * time.Second
	// The sweeper pauses between two lists of all groups. The pause is listPause for each group, but at least pollInterval.
	listPause = 300 * time.Microsecond
)

// sweeper checks the watcher's copies of all groups against their coordinators, while the watcher reads __consumer_offsets. It
// has its own goroutine, and reads the session only under the session's lock.
type sweeper struct {
	s *session
	// urgent lists the groups to compare first. These are the groups that only the broker lists, those that only the watcher
	// knows, and those in partitions for which the watcher's data may be wrong. ordinary lists the remaining groups of the
	// current sweep.
	urgent, ordinary []string
	sweepAt, listAt  time.Time // the earliest times of the next sweep, and the next list of all groups
}

func (w *sweeper) run(ctx context.Context) {
	const phase = tick / 5 // an initial delay, so that the sweeper wakes up between the session's ticks
	for pause := roundPause + phase; wait.Sleep(ctx, pause) == nil; pause = roundPause {
		w.s.findStall(ctx)
		if len(w.urgent) == 0 && w.isListDue() {
			w.plan(ctx)
		}
		urgent, ordinary := min(len(w.urgent), urgentPerRound), min(len(w.ordinary), groupsPerRound)
		for some := range slices.Chunk(w.urgent[:urgent], groupsPerPoll) {
			w.compare(ctx, some)
		}
		w.compare(ctx, w.ordinary[:ordinary])
		w.urgent, w.ordinary = w.urgent[urgent:], w.ordinary[ordinary:]
	}
}

// isComparable reports whether the watcher has caught up with a partition, so that its groups can be compared without waiting for
// the log.
func (p *partition) isComparable() bool { return p.err == nil && p.isCurrent() }

func (w *sweeper) isSweepDue() bool { return len(w.ordinary) == 0 && !time.Now().Before(w.sweepAt) }

func (w *sweeper) isListDue() bool {
	w.s.mu.RLock()
	defer w.s.mu.RUnlock()
	isInFirstRead := func(p *partition) bool { return p.currentAt.IsZero() && p.err == nil }
	if time.Now().Before(w.listAt) || slices.ContainsFunc(w.s.partitions, isInFirstRead) {
		return false
	}
	return slices.ContainsFunc(w.s.partitions, func(p *partition) bool { return p.isComparable() && (p.isSuspect || w.isSweepDue()) })
}

// plan fills the queues of groups to compare. It uses the broker's list of groups only to choose them. So an incomplete list
// cannot cause a false event in the history.
func (w *sweeper) plan(ctx context.Context) {
	unmatched, total, err := w.list(ctx)
	w.listAt = time.Now().Add(max(pollInterval, time.Duration(total)*listPause))
	s, beginsSweep := w.s, w.isSweepDue()
	if beginsSweep {
		w.ordinary, w.sweepAt = nil, time.Now().Add(max(sweepInterval, time.Duration(total/groupsPerRound)*roundPause))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, shard := range s.groups {
		for id, g := range shard {
			if !g.exists() || g.partition == polled {
				continue
			}
			switch {
			case g.wasRefused():
			case s.partitions[g.partition].isSuspect, err == nil && !unmatched[id]:
				w.urgent = append(w.urgent, id)
			case beginsSweep:
				w.ordinary = append(w.ordinary, id)
			}
			delete(unmatched, id)
		}
	}
	for id := range unmatched {
		w.urgent = append(w.urgent, id)
	}
	for _, p := range s.partitions {
		p.isSuspect = !p.isComparable()
	}
}

// list returns the ids of the broker's groups that can have offsets. total counts all groups that the brokers list, including
// kcoord's own groups whose offsets it has copied there.
func (w *sweeper) list(ctx context.Context) (ids map[string]bool, total int, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	ids = map[string]bool{}
	err = cluster.VisitGroups(ctx, w.s.o.Brokers, func(g cluster.Group) {
		total++
		if isOwn, _, _ := w.s.o.Owner(g.Group); !isOwn && g.GroupType != cluster.ShareGroup {
			ids[g.Group] = true
		}
	})
	return ids, total, err
}

// compare checks the watcher's copies of some groups against their coordinators. It skips a group if the watcher has not caught
// up with its partition of __consumer_offsets. If a check fails, compare marks that partition as suspect, so that a later round
// tries again.
func (w *sweeper) compare(ctx context.Context, ids []string) {
	s := w.s
	s.locked(func() {
		ids = slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return len(s.partitions) == 0 || !s.partitionOf(id).isComparable() })
	})
	if len(ids) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 3*requestTimeout)
	defer cancel()
	failed, err := s.compareGroups(ctx, ids, withMembers)
	s.locked(func() {
		for _, c := range failed {
			c.partition.isSuspect = true
		}
		if err != nil && len(s.partitions) > 0 {
			for _, id := range ids {
				s.partitionOf(id).isSuspect = true
			}
		}
	})
}

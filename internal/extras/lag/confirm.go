package lag

import (
	"cmp"
	"errors"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/extras/lag/diagnosis"
	"github.com/kcoord/kcoord/internal/model/entity"
)

// Suspect is a group that seems to have a severe problem, such as lost records. Its offsets must be read again to confirm that.
type Suspect struct {
	ID         string
	Shard      int
	IsAtBroker bool
	IsShare    bool
}

// claim is the observed state of a group that would cause a severe finding. The finding is reported only if a second read of the
// group shows the same state. If the state changes later, the new state must be confirmed too.
type claim struct {
	hasMembers bool
	value      int64 // the number of deleted offsets, or the stuck offset
}

// check is a suspected problem of a group (a claim), with the result of reading the group again to confirm it.
type check struct {
	claim
	isRefuted bool  // the second read has found another state
	failure   error // why the group was not read again
}

// checks has the checks of one kind of finding, by group.
type checks map[string]check

func (all checks) confirms(id string, c claim) bool {
	found, has := all[id]
	return has && found.claim == c && !found.isRefuted && found.failure == nil
}

// errNotReread is the initial failure of a new check, until Source.Reread visits the check's group. If Reread skips the group
// without an error, this failure remains, and the problem stays unconfirmed.
var errNotReread = errors.New("the group has just changed")

// inquiry collects the suspected problems (claims) for one kind of finding. Then it confirms them by reading their groups again,
// with one call of Reread.
type inquiry struct {
	checks, previous       checks    // of this computation, and of the previous one
	unconfirmed, confirmed []Suspect // the groups to read again, split by whether the previous computation has confirmed their claim
}

// add registers a suspected problem of a group (a claim). The method run checks the claim by reading the group again.
//
// A claim that the previous computation has confirmed stays confirmed if the new read fails. A group without members is not read
// again for such a claim, so dead groups cost no requests.
func (q *inquiry) add(id string, shard int, a *activity, value int64) {
	c, s := check{claim: claim{a.Members > 0, value}}, Suspect{id, shard, a.IsAtBroker, a.isShare}
	if !q.previous.confirms(id, c.claim) {
		c.failure = errNotReread
	}
	q.checks[id] = c
	if c.failure != nil {
		q.unconfirmed = append(q.unconfirmed, s)
	} else if c.hasMembers {
		q.confirmed = append(q.confirmed, s)
	}
}

// run reads the suspected groups again. For each group that it has read, it calls holds(), which reports whether the new state
// confirms the suspected problem.
func (q *inquiry) run(source Source, began time.Time, holds func(shard int, again *Scanned) bool) checks {
	suspects := append(q.unconfirmed, q.confirmed...) // unconfirmed claims come first, because the time may not suffice for all
	if len(suspects) == 0 {
		return q.checks
	}
	shards := make(map[string]int, len(suspects))
	for _, s := range suspects {
		shards[s.ID] = s.Shard
	}
	err := source.Reread(began, suspects, func(again Scanned) {
		q.checks[again.ID] = check{claim: q.checks[again.ID].claim, isRefuted: !holds(shards[again.ID], &again)}
	})
	for id := range shards {
		if c := q.checks[id]; c.failure != nil {
			q.checks[id] = check{claim: c.claim, failure: cmp.Or(err, c.failure)}
		}
	}
	return q.checks
}

// confirmLosses rereads each group that has a committed offset below the log start offset. Such a group may have lost nothing:
// the log start offsets were read after the committed offsets, so the group may have committed in between. That is common,
// because Kafka Streams deletes records just after it has committed them.
func (c *computation) confirmLosses(source Source, previous checks) checks {
	if !c.hasDeletions {
		return nil
	}
	q := inquiry{checks: checks{}, previous: previous}
	var (
		a       activity
		entries []entry
	)
	for i, s := range c.shards {
		for _, p := range s.groups {
			a, entries = c.readEntries(s.data[p.at:], entries)
			var deleted int64
			for _, e := range entries {
				deleted += c.deletedAfter(e)
			}
			if deleted > 0 && !a.isShare {
				q.add(p.id, i, &a, deleted)
			}
		}
	}
	return q.run(source, c.Began, func(shard int, again *Scanned) bool { return !c.updateDeleted(&c.shards[shard], again) })
}

// deletedAfter returns the number of deleted offsets between an entry's offset and the start of its log.
func (c *computation) deletedAfter(e entry) int64 {
	if l := c.log(e.topic, e.partition); l != nil && e.offset >= 0 {
		return max(l.Start-e.offset, 0)
	}
	return 0
}

// updateDeleted refreshes a group's committed offsets that are below the log start offset. It takes the new values from
// again.Offsets, the result of a second read of the group.
func (c *computation) updateDeleted(s *shard, again *Scanned) (hasChanged bool) {
	at, _ := s.search(again.ID)
	a, entries := c.readEntries(s.data[s.groups[at].at:], nil)
	slices.SortFunc(again.Offsets, compareOffsets)
	for i := range entries {
		e := &entries[i]
		if c.deletedAfter(*e) == 0 {
			continue
		}
		if o := findOffset(again.Offsets, c.topics[e.topic], int32(e.partition)); o.Offset != e.offset {
			e.offset = min(o.Offset, c.log(e.topic, e.partition).End) // the end was read earlier, so the new offset may be beyond it
			e.committed, a.committed, hasChanged = o.Committed, max(a.committed, o.Committed), true
		}
	}
	if hasChanged {
		s.groups[at].at = len(s.data)
		c.appendEntries((*varints)(&s.data), a, entries)
	}
	return hasChanged
}

// findOffset returns a partition's offset from a sorted list, or Uncommitted if the list lacks the partition.
func findOffset(sorted []entity.Offset, topic string, partition int32) entity.Offset {
	wanted := entity.Offset{Topic: topic, Partition: partition, Offset: Uncommitted}
	if i, isFound := slices.BinarySearchFunc(sorted, wanted, compareOffsets); isFound {
		return sorted[i]
	}
	return wanted
}

// confirmStalls rereads the lagging groups that seem to be stuck or to have no members, to confirm that state.
func (c *computation) confirmStalls(source Source, previous checks) checks {
	q := inquiry{checks: checks{}, previous: previous}
	for i, s := range c.shards {
		for _, p := range s.groups {
			g := s.group(p, c.topics)
			if !g.IsOverdue() || g.Rule.IsIgnored {
				continue
			}
			if f := c.Facts(&g); diagnosis.IsStalled(&f, g.At()) {
				q.add(g.ID, i, &g.activity, f.Slowest.Offset)
			}
		}
	}
	return q.run(source, c.Began, func(shard int, again *Scanned) bool {
		g, _ := c.Find(shard, again.ID)
		p := c.Facts(&g).Slowest
		slices.SortFunc(again.Offsets, compareOffsets)
		hasGainedMembers := g.Members == 0 && again.Members > 0
		hasMoved := findOffset(again.Offsets, p.Topic, p.Number).Offset != p.Offset
		return !hasGainedMembers && !hasMoved
	})
}

package watcher

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/kcoord/kcoord/internal/cluster"
	"github.com/kcoord/kcoord/internal/model/history"
)

// comparison checks the watcher's copy of a group against the answers of the group's coordinator. It uses a snapshot of the copy
// from before the first request.
type comparison struct {
	id        string
	partition *partition

	// These fields are a snapshot of the watcher's copy of the group. takenAt is the time of the snapshot.
	takenAt    millis
	entries    []entry  // sorted; without negative offsets
	memberIDs  []string // sorted
	hasRecords bool     // the log has shown the group's own metadata, and not only offsets
	revision   uint32   // see group.revision

	answer         // the coordinator's latest answer
	askedAt millis // when the request for that answer began; 0 before the first request

	// These fields say how the watcher's copy differs from the coordinator's answers. A difference stays only if every answer has
	// shown it, and no newer record in the log explains it.
	differences   []difference // sorted
	membersDiffer bool
}

// difference is a partition in which the snapshot (copied) and the coordinator (actual) disagree. Either offset may be history.None.
type difference struct{ copied, actual entry }

func (c *comparison) differs() bool { return len(c.differences) > 0 || c.membersDiffer }

// beginComparisons takes a snapshot of the watcher's copy of each group that the broker owns. If the watcher has no copy, the
// snapshot is empty. Such a group is still compared, because its coordinator may know it although the log does not.
func (s *session) beginComparisons(ids []string) (all []*comparison) {
	if s.progress.source != sourceLog {
		return nil
	}
	for _, id := range ids {
		g := s.find(id)
		wasJustRefused := g != nil && now().since(g.refusedAt) < time.Minute // do not ask again soon, because brokers log each refusal
		if s.isKcoords(id) || wasJustRefused {
			continue
		}
		c := &comparison{id: id, partition: s.partitionOf(id), takenAt: now()}
		if g != nil {
			c.copyGroup(g)
		}
		all = append(all, c)
	}
	return all
}

// isKcoords reports whether kcoord owns a group. It also returns true if kcoord has deleted the group, because the broker may
// still have the offsets that kcoord had copied there.
func (s *session) isKcoords(id string) bool {
	isOwn, _, err := s.o.Owner(id)
	if isOwn || err != nil {
		s.fatal = cmp.Or(s.fatal, err)
		return true
	}
	if g := s.find(id); g != nil && g.isListed() {
		return false
	}
	end := s.lastEnd(&group{id: id})
	return end.Kind != 0 && end.Kind != history.GivenBack
}

func (c *comparison) copyGroup(g *group) {
	c.hasRecords, c.revision = g.kind != noKind, g.revision
	for t, o := range g.all {
		if o.offset >= 0 {
			c.entries = append(c.entries, entry{topic: t.name, offset: *o})
		}
	}
	for _, m := range g.members {
		c.memberIDs = append(c.memberIDs, m.id)
	}
}

// askAbout asks the coordinators about the groups, and adds each answer to the group's comparison.
func (w *Watcher) askAbout(ctx context.Context, all []*comparison, stability cluster.Stability, sc scope) {
	q := question{stability: stability, needsMembers: func(i int, offsets []cluster.Offset) bool {
		return sc == withMembers || len(offsets) == 0 || len(findDifferences(all[i].entries, offsets)) > 0
	}}
	for _, c := range all {
		q.ids = append(q.ids, c.id)
	}
	askedAt, topics := now(), map[string]topicFact{}
	for i, a := range w.ask(ctx, q) {
		all[i].addAnswer(a, askedAt)
		if a.err == nil {
			w.dropHidden(ctx, all[i], topics)
		}
	}
}

// addAnswer keeps only the differences that all answers so far have shown.
func (c *comparison) addAnswer(a answer, askedAt millis) {
	found, membersDiffer := findDifferences(c.entries, a.offsets), c.hasOtherMembers(a.presence)
	if c.askedAt > 0 {
		membersDiffer = membersDiffer && c.membersDiffer
		found = slices.DeleteFunc(found, func(d difference) bool {
			_, wasFound := slices.BinarySearchFunc(c.differences, d, func(a, b difference) int { return compareEntries(a.copied, b.copied) })
			return !wasFound
		})
	}
	c.answer, c.askedAt, c.differences, c.membersDiffer = a, askedAt, found, membersDiffer
}

// findDifferences compares the watcher's copy of a group's offsets with the offsets that the broker reports. Both lists must be
// sorted. Leader epochs count only if the broker reports them, which old brokers do not.
func findDifferences(copied []entry, actual []cluster.Offset) (all []difference) {
	for _, o := range actual {
		if o.Offset < 0 {
			continue
		}
		is := entry{topic: o.Topic, offset: offset{partition: o.Partition, offset: o.Offset, leaderEpoch: o.LeaderEpoch, metadata: o.Metadata, at: notInLog}}
		for ; len(copied) > 0 && compareEntries(copied[0], is) < 0; copied = copied[1:] {
			all = append(all, difference{copied[0], copied[0].withoutOffset()})
		}
		was := is.withoutOffset()
		if len(copied) > 0 && compareEntries(copied[0], is) == 0 {
			was, copied = copied[0], copied[1:]
		}
		hasOtherEpoch := o.LeaderEpoch >= 0 && was.leaderEpoch != o.LeaderEpoch
		if was.offset.offset != o.Offset || was.metadata != o.Metadata || hasOtherEpoch {
			all = append(all, difference{was, is})
		}
	}
	for _, was := range copied {
		all = append(all, difference{was, was.withoutOffset()})
	}
	return all
}

func (e entry) withoutOffset() entry {
	return entry{topic: e.topic, offset: offset{partition: e.partition, offset: history.None}}
}

func (e entry) hasOffset() bool { return e.offset.offset >= 0 }

// hasOtherMembers reports whether the coordinator shows other members than the snapshot. It returns false during a rebalance,
// because the log gets the members of a classic group only afterwards.
func (c *comparison) hasOtherMembers(p *cluster.Presence) bool {
	switch {
	case p == nil, p.Type == cluster.ShareGroup:
		return false
	case !p.Exists():
		return c.hasRecords
	case p.State != "Stable" && p.State != "Empty":
		return false
	}
	return !slices.Equal(c.memberIDs, slices.Sorted(slices.Values(p.MemberIDs())))
}

// dropHidden drops the differences in topics that the account may not describe. The broker omits their offsets without an error.
func (w *Watcher) dropHidden(ctx context.Context, c *comparison, topics map[string]topicFact) {
	if c.presence != nil && !c.presence.Exists() {
		return
	}
	c.differences = slices.DeleteFunc(c.differences, func(d difference) bool {
		name := d.copied.topic
		_, isShown := slices.BinarySearchFunc(c.offsets, name, func(o cluster.Offset, name string) int { return strings.Compare(o.Topic, name) })
		if isShown {
			return false
		}
		if _, isKnown := topics[name]; !isKnown {
			topics[name] = w.askTopicUnlessHidden(ctx, name)
		}
		c.err = cmp.Or(c.err, topics[name].err)
		return topics[name].isDenied
	})
}

var errOtherSource = errors.New("kcoord has begun to read the broker's groups again")

// keepUnexplained drops the differences that newer records in the broker's log explain. It returns the comparisons that still
// show a difference. The session must have read the log after the coordinators answered.
//
// REQUIRES: mu held.
func (s *session) keepUnexplained(all []*comparison) (suspects []*comparison) {
	for _, c := range all {
		g := s.find(c.id)
		if g == nil {
			g = new(group)
		}
		switch {
		case !s.reads(c.partition):
			c.err = errOtherSource
		case isRefusal(c.err):
			c.err, g.refusedAt = nil, c.askedAt
		case c.err != nil:
		case c.differs() && s.isKcoords(c.id):
		default:
			c.dropChanged(g)
			if c.differs() {
				suspects = append(suspects, c)
				c.partition.isSuspect = true // have the sweeper check the whole partition: other groups may differ too, and the caller may give up before this difference is confirmed
			} else {
				g.askedAt = max(g.askedAt, c.takenAt)
			}
		}
	}
	return suspects
}

// dropChanged drops the outdated differences between the watcher's copy of a group and the coordinator's answer. A difference is
// outdated if that part of the copy has changed since the comparison began. The copy is then at least as new as the answer.
func (c *comparison) dropChanged(g *group) {
	isRevised := g.revision != c.revision
	c.membersDiffer = c.membersDiffer && !isRevised
	c.differences = slices.DeleteFunc(c.differences, func(d difference) bool {
		_, o := g.find(d.copied.topic, d.copied.partition)
		if !d.copied.hasOffset() {
			hasCome := o != nil && o.offset >= 0
			return hasCome || isRevised // if the group has changed during the comparison, the missing offset may have been committed and then deleted
		}
		return o == nil || o.at != d.copied.at || o.offset != d.copied.offset.offset || o.committed != d.copied.committed
	})
}

// wasRefused reports whether the brokers have refused to show a group within the last hour. The sweeper skips such a group,
// because brokers log each refusal.
func (g *group) wasRefused() bool { return now().since(g.refusedAt) < time.Hour }

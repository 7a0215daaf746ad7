package watcher

import (
	"cmp"
	"maps"
	"slices"
	"time"

	kgroup "github.com/kcoord/kcoord/coordinator/group"
	"github.com/kcoord/kcoord/internal/extras/lag"
	"github.com/kcoord/kcoord/internal/model/entity"
	"github.com/kcoord/kcoord/internal/model/history"
)

// isListed reports whether a group exists and belongs to the broker, judging by its records.
func (g *group) isListed() bool { return g.exists() && !g.isCopy && !g.wasOwn }

func (g *group) hasHiddenMembers() bool { return g.hidesMembers && g.partition == polled }

func (g *group) summary() lag.Scanned {
	var committed, retained millis
	for _, o := range g.all {
		committed, retained = max(committed, o.committed), min(cmp.Or(retained, o.committed), o.committed)
	}
	if g.kind == classicKind && g.protocolType != "" {
		retained = g.rebalanced
	}
	rebalanced := g.rebalanced
	if len(g.members) == 0 { // kcoord commits to the broker when it gives a group back; that must not look like a consumer that commits without joining
		rebalanced = max(rebalanced, g.givenBackAt, g.quietUntil)
	}
	members := len(g.members)
	if g.hasHiddenMembers() {
		members = max(members, 1)
	}
	return lag.Scanned{ID: g.id, IsAtBroker: true, Members: members, Committed: committed.time(), Rebalanced: rebalanced.time(), RetainedSince: retained.time()}
}

// Find returns a group as the watcher last saw it, without its offsets. The group may have moved from the broker to kcoord since
// then.
func (w *Watcher) Find(id string) (found lag.Scanned, exists bool) {
	w.read(id, func(g *group) { found, exists = g.summary(), true })
	return found, exists
}

// FindAny returns one group for which isWanted returns true. It calls isWanted under the watcher's lock.
func (w *Watcher) FindAny(isWanted func(id string) bool) (id string, isFound bool) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	for i := 0; w.session != nil && i < w.o.Shards; i++ {
		for id, g := range w.session.groups[i] {
			if g.isListed() && isWanted(id) {
				return id, true
			}
		}
	}
	return "", false
}

// IsCurrent reports whether the watcher knows a group, and has recently read the group's changes from the broker.
func (w *Watcher) IsCurrent(id string) (is bool) {
	w.read(id, func(g *group) {
		if s := w.session; g.partition == polled {
			is = s.failure == nil && s.isPollCurrent()
		} else {
			is = s.partitions[g.partition].isCurrent()
		}
	})
	return is
}

func (s *session) isPollCurrent() bool {
	return !s.polledAt.IsZero() && time.Since(s.polledAt) <= maxAge+(pollFactor+2)*s.pollTook
}

// Reader returns the client id and the host of the member that is assigned a partition, or empty strings.
func (w *Watcher) Reader(id, topic string, partition int32) (clientID, host string) {
	if w == nil {
		return "", ""
	}
	topics := w.o.Catalog()
	w.read(id, func(g *group) {
		for _, m := range g.members {
			if slices.ContainsFunc(m.assigned, func(a assignment) bool { return a.name(topics) == topic && slices.Contains(a.partitions, partition) }) {
				clientID, host = m.clientID, m.host
			}
		}
	})
	return clientID, host
}

// Pending returns the partitions for which a group has offsets in open transactions. If the watcher polls the group, isPolled is
// true, and such offsets are not visible.
func (w *Watcher) Pending(id string) (all []entity.Pending, isPolled bool) {
	w.read(id, func(g *group) {
		isPolled = g.partition == polled
		for _, p := range g.pending {
			for _, e := range p.entries {
				all = append(all, entity.Pending{Partition: entity.PartitionOf(e.topic, e.partition), ProducerID: p.producer})
			}
		}
	})
	return all, isPolled
}

// read passes the group with this id to the function see, while it holds the lock. It does nothing if the watcher has no such
// group.
func (w *Watcher) read(id string, see func(*group)) {
	if w == nil {
		return
	}
	w.guard(func() {
		w.mu.RLock()
		defer w.mu.RUnlock()
		if w.session != nil {
			if g := w.session.find(id); g != nil && g.isListed() {
				see(g)
			}
		}
	})
}

// Current returns a sample of a group's offsets, or nothing if the watcher does not have the group.
func (w *Watcher) Current(id string) (sample []history.Event) {
	w.read(id, func(g *group) {
		sample = []history.Event{{At: time.Now(), Kind: history.Progress, Changes: g.appendPositions(nil)}}
	})
	return sample
}

func (g *group) appendPositions(all []history.Change) []history.Change {
	for t, o := range g.all {
		all = append(all, history.Change{Topic: t.name, Partition: o.partition, After: o.position(t.id)})
	}
	return all
}

// Scan visits the broker's groups that belong to one of kcoord's shards. If the offsets of some groups are out of date, it skips
// these groups and returns an error. The offsets are valid only during visit, which runs without the watcher's lock.
func (w *Watcher) Scan(shard int, visit func(lag.Scanned)) (err error) {
	if w == nil {
		return nil
	}
	s, groups, err := w.groupsIn(shard)
	isCurrent := func(g *group) bool { return g.partition == polled || s.partitions[g.partition].isCurrent() }
	return cmp.Or(w.visitCopies(s, groups, isCurrent, visit), err)
}

// visitCopies calls visit with a copy of each listed group for which isCurrent returns true, unless kcoord owns that group. It
// holds the watcher's lock during isCurrent, but not during visit. It fails if the session s has ended.
func (w *Watcher) visitCopies(s *session, groups []*group, isCurrent func(*group) bool, visit func(lag.Scanned)) (err error) {
	const groupsPerLock = 256
	var copies []lag.Scanned
	var offsets []entity.Offset
	for some := range slices.Chunk(groups, groupsPerLock) {
		copies, offsets = copies[:0], offsets[:0]
		topics := w.o.Catalog()
		w.readLocked(func() {
			if w.session != s {
				err = w.problem
				return
			}
			for _, g := range some {
				if g.isListed() && isCurrent(g) {
					first, c := len(offsets), g.summary()
					offsets = g.appendOffsets(offsets)
					c.Offsets = offsets[first:len(offsets):len(offsets)]
					c.Readers = g.readers(topics)
					copies = append(copies, c)
				}
			}
		})
		for _, c := range copies {
			if isOwn, _, _ := w.o.Owner(c.ID); !isOwn {
				visit(c)
			}
		}
	}
	return err
}

func (w *Watcher) groupsIn(shard int) (*session, []*group, error) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	s := w.session
	if s == nil {
		return nil, nil, w.problem
	}
	partitions := s.partitions
	if len(partitions) == w.o.Shards {
		partitions = partitions[shard : shard+1]
	}
	problem := s.problemOf(partitions)
	if len(partitions) == 0 && !s.isPollCurrent() {
		return nil, nil, cmp.Or(problem, errStarting)
	}
	return s, slices.Collect(maps.Values(s.groups[shard])), problem
}

// appendOffsets appends the committed offsets. Those of a topic are adjacent.
func (g *group) appendOffsets(all []entity.Offset) []entity.Offset {
	for t, o := range g.all {
		all = append(all, entity.Offset{Topic: t.name, Partition: o.partition, Offset: o.offset, Committed: int64(o.committed)})
	}
	return all
}

func (g *group) readers(topics *kgroup.Catalog) (all []entity.Member) {
	hasTopics := slices.ContainsFunc(g.members, func(m *member) bool { return len(m.topics) > 0 })
	lacksDescription := g.kind == streamsKind && len(g.members) > 0 && !hasTopics
	if g.hasHiddenMembers() || lacksDescription {
		return []entity.Member{{MayReadAny: true}}
	}
	for _, m := range g.members {
		reads := m.reads(topics)
		reads.IsForeign = g.kind == classicKind && g.protocolType != consumerProtocol
		all = append(all, reads)
	}
	return all
}

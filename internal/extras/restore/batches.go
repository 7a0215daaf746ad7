package restore

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/internal/model/history"
)

// maxBatchPause is the longest time between the changes of two groups that still count as one batch, if no history.Command links
// them. Kafka's tool needs a few requests for each group.
const maxBatchPause = 750 * time.Millisecond

// maxRemovalDelay is how long an open transaction may delay the removal of a missing topic's offsets. It is far above the usual
// values of transaction.max.timeout.ms.
const maxRemovalDelay = 24 * time.Hour

// GroupChange is a change of one group's offsets. An undo that covers many groups can reverse it.
type GroupChange struct {
	Group string
	// Event has the time of the change's first request. Its field Changes is nil.
	history.Event
	// IsSelected means that the operator's selection includes both the group and at least one of the changed partitions.
	IsSelected bool

	looksLikeUndo bool        // the change exactly reverses the group's previous change
	missing       []Partition // the partitions whose offsets were removed; set only for history.TopicMissing
}

// ChangesOf returns the changes of a group's offsets, except undos and the routine commits of consumers. The events must be a
// result of Judge.
func ChangesOf(group string, events []history.Event, isSelected func(Partition) bool) (found []GroupChange) {
	all := changesIn(events)
	for i, c := range all {
		if !c.Origin().IsReversibleForMany() || c.Standing == history.Ordinary || c.Verdict == history.MadeUp {
			continue
		}
		g := GroupChange{Group: group, Event: c.Event}
		g.At, g.Changes = c.first(), nil
		g.looksLikeUndo = i+1 < len(all) && all[i+1].Origin() != history.Undone && c.reverses(all[i+1])
		for p := range c.moves {
			g.IsSelected = g.IsSelected || isSelected(p)
		}
		if c.Origin() == history.TopicMissing {
			g.missing = slices.SortedFunc(maps.Keys(c.moves), Partition.Compare)
		}
		found = append(found, g)
	}
	return found
}

// reverses reports whether c sets each of its partitions back to exactly the offset from before an earlier change.
func (c *change) reverses(earlier *change) bool {
	for p, m := range c.moves {
		if e, has := earlier.moves[p]; !has || m.After.Offset < 0 || m.After.Offset != e.Before.Offset || m.Before.Offset != e.After.Offset {
			return false
		}
	}
	return true
}

// cause is the author and the kind of a change. The changes of a batch have the same cause.
type cause struct {
	by, presumed         history.Actor
	isDeletion, isExpiry bool
	isTopicMissing       bool
}

func (g *GroupChange) cause() cause {
	if g.By.Command.ID != 0 {
		return cause{by: history.Actor{Command: g.By.Command}}
	}
	c := cause{
		by:         g.By,
		isDeletion: g.Kind == history.OffsetsDeleted || g.Kind == history.GroupDeleted,
		isExpiry:   g.Kind == history.OffsetsExpired || g.Kind == history.GroupExpired,

		isTopicMissing: g.missing != nil,
	}
	if g.By == (history.Actor{}) {
		c.presumed = g.Presumed
	}
	return c
}

// Batch holds the changes that one command has made in several groups. Changes with the same history.Command form a batch.
// Changes without a Command form a batch in two cases: they have the same cause and follow each other closely, or they all remove
// the offsets of the same missing topic.
type Batch struct {
	Changes []GroupChange // oldest first

	groups map[string]bool // the groups that appear in Changes
}

// Batches sorts the changes of all groups by time, and divides them into batches. The oldest batch comes first.
func Batches(changes []GroupChange) (all []*Batch) {
	slices.SortFunc(changes, func(a, b GroupChange) int { return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.Group, b.Group)) })
	latest := map[cause]*Batch{}
	for i, c := range changes {
		b := latest[c.cause()]
		if b == nil || (!b.IsExact() && (b.groups[c.Group] || c.At.Sub(b.Last()) > maxBatchPause)) {
			b = &Batch{groups: map[string]bool{}}
			latest[c.cause()], all = b, append(all, b)
		}
		if len(b.Changes) == cap(b.Changes) { // double the capacity, because append grows long slices in small steps, and a GroupChange is costly to copy
			b.Changes = slices.Grow(b.Changes, min(len(b.Changes), len(changes)-i))
		}
		b.Changes, b.groups[c.Group] = append(b.Changes, c), true
	}
	return joinRemovals(all)
}

// joinRemovals merges the batches that remove the offsets of the same missing topic, because some removals are delayed. If a
// group loses the offset of the same partition twice, the topic has vanished again, and a new batch begins.
func joinRemovals(all []*Batch) (joined []*Batch) {
	type offset struct {
		group string
		Partition
	}
	byTopic, byOffset := map[string]*Batch{}, map[offset]*Batch{}
	for _, b := range all {
		var removed []offset
		var first *Batch
		for _, c := range b.Changes {
			for _, p := range c.missing {
				removed = append(removed, offset{c.Group, p})
				first = cmp.Or(first, byTopic[p.Topic])
			}
		}
		if first == nil || !first.MayHaveRemovedAt(b.First()) || slices.ContainsFunc(removed, func(o offset) bool { return byOffset[o] == first }) {
			first, joined = b, append(joined, b)
		} else {
			first.Changes = append(first.Changes, b.Changes...)
			maps.Copy(first.groups, b.groups)
		}
		for _, o := range removed {
			byTopic[o.Topic], byOffset[o] = first, first
		}
	}
	return joined
}

// First returns the time of the first change.
func (b *Batch) First() time.Time { return b.Changes[0].At }

// Last returns the time of the last change.
func (b *Batch) Last() time.Time { return b.Changes[len(b.Changes)-1].At }

// IsAround reports whether a change at the given time would be close enough to the batch to belong to it.
func (b *Batch) IsAround(at time.Time) bool {
	return b.First().Sub(at) <= maxBatchPause && at.Sub(b.Last()) <= maxBatchPause
}

// HasSpared reports whether the client that made the batch has certainly not committed to a group that the broker owns. The
// argument events holds that group's stored events. A commit by that client would be among them, because the history records a
// commit whenever the committing client changes: see history.Habit.
func (b *Batch) HasSpared(events []history.Event) (knowsConsumer bool) {
	tool := b.Changes[0].Sender().ClientID
	for _, e := range events {
		switch {
		case !e.IsCommit:
		case e.Source == history.BrokerPoll, e.Sender().ClientID == tool, b.IsAround(e.At):
			return false
		case e.At.Before(b.First()):
			knowsConsumer = true
		}
	}
	return knowsConsumer && !b.has(func(c GroupChange) bool { return c.Source == history.BrokerPoll })
}

// HasSparedOwn reports whether the client that made the batch has certainly not committed to a group that kcoord owns. The
// argument events holds that group's stored events.
//
// It needs more evidence than HasSpared, because kcoord forgets a group's last committer when it restarts or evicts the group. So
// the history is sure to record a commit only if that commit has a tool's client id, and the previous commit did not.
func (b *Batch) HasSparedOwn(events []history.Event) bool {
	followsTool := false
	for _, e := range events {
		switch isAround := b.IsAround(e.At); {
		case e.Kind == history.Taken && (isAround || e.At.After(b.First())):
			return false
		case e.IsCommit && isAround && e.Sender().HasToolID():
			return false
		case e.IsCommit && e.At.Before(b.First()):
			followsTool = e.Sender().HasToolID()
		}
	}
	return b.Changes[0].Sender().HasToolID() && !followsTool
}

// Groups returns the sorted ids of the selected groups.
func (b *Batch) Groups() (ids []string) {
	for _, c := range b.Changes {
		if c.IsSelected {
			ids = append(ids, c.Group)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// IsExact reports whether the changes carry the id of one command, so that they certainly belong together.
func (b *Batch) IsExact() bool { return b.Changes[0].By.Command.ID != 0 }

// MayHaveRemovedAt reports whether a removal of a missing topic's offsets at the given time may belong to the batch. That
// requires that the batch consists of such removals too.
func (b *Batch) MayHaveRemovedAt(at time.Time) bool {
	return b.cause().isTopicMissing && b.First().Sub(at) <= maxBatchPause && at.Sub(b.First()) <= maxRemovalDelay
}

// IsComplete reports whether the batch contains every group that the command behind the batch has tried to change.
func (b *Batch) IsComplete() bool {
	return b.IsExact() && len(b.groups) >= int(b.Changes[0].By.Command.Groups)
}

// IsForMany reports whether the batch was meant for several groups, even if it has changed only one.
func (b *Batch) IsForMany() bool { return len(b.groups) > 1 || b.Changes[0].By.Command.Groups > 1 }

// IsDoubtful reports whether every change in the batch could be an ordinary commit by a consumer.
func (b *Batch) IsDoubtful() bool {
	return !b.has(func(c GroupChange) bool { return c.Doubt != history.Possible })
}

func (b *Batch) has(is func(GroupChange) bool) bool { return slices.ContainsFunc(b.Changes, is) }
func (b *Batch) cause() cause                       { return b.Changes[0].cause() }
func (b *Batch) isExpiry() bool                     { return b.cause().isExpiry }
func (b *Batch) isSelected() bool                   { return b.has(func(c GroupChange) bool { return c.IsSelected }) }

// mayBeUndo reports whether the batch may be one of kcoord's own undos with no recorded author. The author is lost if kcoord
// crashes before it has read the undo's records from the broker.
func (b *Batch) mayBeUndo() bool {
	return b.cause().by == history.Actor{} && !b.has(func(c GroupChange) bool { return !c.looksLikeUndo })
}

// mayContinue reports whether two batches may be parts of one command. A command splits into several batches if it is slow, if it
// is repeated after a failure, or if the author of some changes was not recorded.
func (b *Batch) mayContinue(other *Batch) bool {
	pause := max(b.First().Sub(other.Last()), other.First().Sub(b.Last()))
	isSlow := pause <= maxPause && b.cause() == other.cause()
	isSplit := pause <= maxBatchPause && (b.mayBeAuthorOf(other) || other.mayBeAuthorOf(b))
	planned := b.Changes[0].By.Command.Groups
	isRepeated := pause <= maxIncident && planned == other.Changes[0].By.Command.Groups && len(b.groups)+len(other.groups) <= int(planned)
	return (isSlow || isSplit || isRepeated) && !other.has(func(c GroupChange) bool { return b.groups[c.Group] })
}

// mayBeAuthorOf reports whether the kcoord command behind b may also have made the changes in other, which have no recorded
// author. The history loses the authors of requests that are in flight during a failover, or when the broker times out.
func (b *Batch) mayBeAuthorOf(other *Batch) bool {
	own, first := b.Changes[0], other.Changes[0]
	isAnonymous := first.Source != history.Coordinated && first.By == history.Actor{} && !first.Presumed.IsMember()
	return b.IsExact() && len(b.groups) < int(own.By.Command.Groups) && isAnonymous && own.isRemoval() == first.isRemoval()
}

func (g *GroupChange) isRemoval() bool {
	return slices.Contains([]history.Kind{history.OffsetsDeleted, history.GroupDeleted, history.OffsetsExpired, history.GroupExpired}, g.Kind)
}

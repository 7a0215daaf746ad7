package consumer

import (
	"slices"

	"github.com/kcoord/kcoord/groupmeta"
)

// memberState says how far a member is from its target. The numbers are those in Kafka's records.
type memberState int8

const (
	settled    memberState = iota // the member has the target assignment of its epoch
	unrevoked                     // the member must give up partitions before it gets the next epoch
	unreleased                    // the member waits for new partitions: others still own them, or their offsets cannot be fetched yet
)

// isKnown reports whether s is one of the states that kcoord knows. A later version of Kafka may have written another one.
func (s memberState) isKnown() bool { return s >= settled && s <= unreleased }

// current is a member's current assignment.
type current struct {
	epoch, previous int32
	state           memberState
	assigned        holdings
	revoking        holdings // partitions that the member was told to give up, until it confirms that
	tags            groupmeta.UnknownTags
}

func (c *current) equals(o *current) bool {
	return c.epoch == o.epoch && c.previous == o.previous && c.state == o.state &&
		slices.Equal(c.assigned, o.assigned) && slices.Equal(c.revoking, o.revoking)
}

// reconcile moves a member towards its target assignment. The member gets a partition only after the previous owner has given it
// up. reconcile reports whether the assigned partitions have changed.
func (g *Group) reconcile(cat *Catalog, mb *member, owned claims, resubscribed bool) bool {
	isWaiting := mb.isSettled(g.target.AssignmentEpoch) || mb.state == unrevoked && owned.mayInclude(mb.revoking.has)
	var next current
	switch {
	case isWaiting && !resubscribed:
		return false
	case isWaiting:
		next = g.withoutUnsubscribed(cat, mb, owned)
	default:
		next = g.towardsTarget(cat, mb, owned)
	}
	if next.equals(&mb.current) {
		return false
	}
	changed := !slices.Equal(next.assigned, mb.assigned)
	g.putCurrent(mb, next)
	switch {
	case mb.isClassic(): // a classic member has deadlines only for JoinGroup and SyncGroup
	case mb.state == unrevoked:
		g.setDeadline(mb, revocationTimeout)
	default:
		g.s.Timers.Cancel(&mb.deadline)
	}
	return changed
}

// wants reports whether a partition belongs to an existing topic to which the member subscribes. While the topics are
// not known, the answer is yes, so that the member loses nothing.
func (g *Group) wants(cat *Catalog, mb *member, p partition) bool {
	t, exists := cat.ByID(p.topic)
	return cat == nil || exists && g.subscribes(mb, t.Name)
}

// withoutUnsubscribed returns a member's assignment without the topics to which it no longer subscribes. It does not wait for the
// next target assignment.
func (g *Group) withoutUnsubscribed(cat *Catalog, mb *member, owned claims) current {
	next := mb.current
	kept, lost := mb.assigned.split(func(p partition) bool { return g.wants(cat, mb, p) })
	if len(lost) == 0 {
		return next
	}
	next.previous, next.assigned = mb.epoch, kept
	if revoking := append(lost, mb.revoking...).sorted(); owned.mayInclude(revoking.has) {
		next.state, next.revoking = unrevoked, revoking
	}
	return next
}

// towardsTarget returns the next assignment of a member that has no revocation pending.
func (g *Group) towardsTarget(cat *Catalog, mb *member, owned claims) current {
	next := current{epoch: mb.epoch, previous: mb.epoch, tags: mb.tags}
	kept, lost := mb.assigned.split(func(p partition) bool { return mb.isTarget(p) && g.wants(cat, mb, p) })
	next.assigned = kept
	if len(lost) > 0 && owned.mayInclude(lost.has) {
		next.state, next.revoking = unrevoked, lost
		return next
	}
	next.epoch = g.target.AssignmentEpoch
	for _, h := range holdingsOf(mb.target) {
		switch p := h.partition; {
		case kept.has(p) || !g.wants(cat, mb, p):
		case g.owners.has(p) && !mb.revoking.has(p), g.mustWait(cat, mb, p):
			next.state = unreleased
		default:
			next.assigned = append(next.assigned, holding{p, next.epoch})
		}
	}
	next.assigned = slices.Clone(next.assigned.sorted()) // the copy has no spare capacity, which saves memory
	return next
}

// mustWait reports whether a member must wait for a new partition, because it could not fetch the offset now. Java's consumer
// throws an exception after a minute without offsets, but waits for partitions forever. Classic members throw no such exception,
// so they never wait.
func (g *Group) mustWait(cat *Catalog, mb *member, p partition) bool {
	t, _ := cat.ByID(p.topic)
	return !mb.isClassic() && g.s.OffsetWaits(g.id, t.Name, p.topic, p.number)
}

// withhold clears the stored assignment of a rejoining member if one of its offsets cannot be fetched now. Otherwise the member
// would get its old partitions back, and would ask for their offsets in vain.
func (g *Group) withhold(cat *Catalog, mb *member) {
	if slices.ContainsFunc(mb.assigned, func(h holding) bool { return g.mustWait(cat, mb, h.partition) }) {
		g.putCurrent(mb, current{epoch: mb.epoch, previous: mb.previous, state: unreleased, tags: mb.tags})
		g.s.Timers.Cancel(&mb.deadline)
	}
}

// awaitsPartition reports whether a partition in mb's target assignment is still owned by another member.
func (g *Group) awaitsPartition(mb *member) bool {
	return slices.ContainsFunc(holdingsOf(mb.target), func(h holding) bool {
		return g.owners.has(h.partition) && !mb.assigned.has(h.partition)
	})
}

package lag

import "time"

// activity is the part of a Scanned that a Group keeps. Times are in milliseconds since 1970, and 0 if unknown.
type activity struct {
	IsAtBroker bool
	isShare    bool
	Members    int

	committed, rebalanced, rebalancingSince, retainedSince int64
}

func activityOf(g *Scanned) activity {
	if !g.Active.IsZero() {
		g.Members, g.Rebalanced = max(g.Members, 1), g.Active
	}
	return activity{g.IsAtBroker, g.IsShare, g.Members, millis(g.Committed), millis(g.Rebalanced), millis(g.RebalancingSince), millis(g.RetainedSince)}
}

// Committed returns the time of the latest commit, or the zero time.
func (a *activity) Committed() time.Time { return timeOf(a.committed) }

// Rebalanced returns the time of the latest change of the members, or the zero time.
func (a *activity) Rebalanced() time.Time { return timeOf(a.rebalanced) }

// IsShare reports whether the group is a share group.
func (a *activity) IsShare() bool { return a.isShare }

// RetainedSince returns Scanned.RetainedSince.
func (a *activity) RetainedSince() time.Time { return timeOf(a.retainedSince) }

// appendTo appends the numbers that readActivity reads. The commit time is relative to base, so that a recent one is short.
func (a *activity) appendTo(v *varints, base int64) {
	members := int64(a.Members) << 2
	if a.IsAtBroker {
		members |= 1
	}
	if a.isShare {
		members |= 2
	}
	v.add(members, base-a.committed, a.rebalanced, a.rebalancingSince, a.retainedSince)
}

func readActivity(v *varints, base int64) activity {
	members := v.next()
	return activity{members&1 != 0, members&2 != 0, int(members >> 2), base - v.next(), v.next(), v.next(), v.next()}
}

package lag

import (
	"slices"
	"time"
)

// activity describes a group apart from its offsets: its owner, its members and the times of its latest changes. activityOf
// builds it from a Scanned, and Group embeds it. Times are in milliseconds since 1970, and 0 if unknown.
type activity struct {
	IsAtBroker bool
	isShare    bool
	Members    int
	Rule       Rule
	state      int64 // an index of states

	// These times are copies of the Scanned fields that have the same names.
	committed, rebalanced, rebalancingSince, retainedSince int64
}

// states has the values of Scanned.State.
var states = []string{"", "Stable", "PreparingRebalance", "CompletingRebalance", "Assigning", "Reconciling"}

func activityOf(g *Scanned, rule Rule) activity {
	return activity{
		IsAtBroker: g.IsAtBroker, isShare: g.IsShare, Members: g.Members, Rule: rule, state: int64(max(slices.Index(states, g.State), 0)),
		committed: millis(g.Committed), rebalanced: millis(g.Rebalanced), rebalancingSince: millis(g.RebalancingSince), retainedSince: millis(g.RetainedSince),
	}
}

func (a *activity) audience() audience {
	switch {
	case a.Rule.IsIgnored:
		return ignoredGroups
	case a.IsAtBroker:
		return brokerGroups
	}
	return ownGroups
}

// Committed returns the time of the latest commit, or the zero time.
func (a *activity) Committed() time.Time { return timeOf(a.committed) }

// Rebalanced returns the time of the latest change of the members, or the zero time.
func (a *activity) Rebalanced() time.Time { return timeOf(a.rebalanced) }

// IsShare reports whether the group is a share group.
func (a *activity) IsShare() bool { return a.isShare }

// RetainedSince returns Scanned.RetainedSince.
func (a *activity) RetainedSince() time.Time { return timeOf(a.retainedSince) }

// appendTo encodes the activity as varints, which activity.read decodes. It stores the commit time relative to base, so that a
// recent time takes few bytes.
func (a *activity) appendTo(v *varints, base int64) {
	members := int64(a.Members) << 3 // the lowest three bits hold the flags
	if a.IsAtBroker {
		members |= 1
	}
	if a.isShare {
		members |= 2
	}
	if a.Rule.IsIgnored {
		members |= 4
	}
	v.add(members, a.Rule.LateAfter.Milliseconds(), a.state, base-a.committed, a.rebalanced, a.rebalancingSince, a.committed-a.retainedSince)
}

func (a *activity) read(v *varints, base int64) {
	var members, lateAfter int64
	v.read(&members, &lateAfter, &a.state, &a.committed, &a.rebalanced, &a.rebalancingSince, &a.retainedSince)
	a.IsAtBroker, a.isShare, a.Members = members&1 != 0, members&2 != 0, int(members>>3)
	a.Rule = Rule{IsIgnored: members&4 != 0, LateAfter: duration(lateAfter)}
	a.committed = base - a.committed
	a.retainedSince = a.committed - a.retainedSince
}

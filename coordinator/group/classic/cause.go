package classic

import "github.com/kcoord/kcoord/coordinator/group/internal/kind"

// Cause is the reason for a rebalance, in words for operators.
type Cause = kind.Cause

// Causes of rebalances.
const (
	MemberJoined               = kind.MemberJoined
	MemberLeft                 = kind.MemberLeft
	SessionTimeout             = kind.SessionTimeout
	SyncTimeout                = kind.SyncTimeout
	MetadataChanged      Cause = "a member changed its subscription or gave up partitions"
	LeaderRejoined       Cause = "the leader asked for a new assignment"
	StaticMemberReturned Cause = "a static member restarted"
	AssignmentsTooLarge  Cause = "the assignments were too large to be stored"
	MaxSizeLowered       Cause = "group.max.size was lowered"
)

// Rebalance describes a rebalance, from its cause until the members can fetch their assignments.
type Rebalance kind.Rebalance

// Running reports whether the rebalance has begun and not ended.
func (r Rebalance) Running() bool { return kind.Rebalance(r).Running() }

// LatestRebalance returns the latest rebalance since the group was loaded. It is zero if there was none.
func (g *Group) LatestRebalance() Rebalance {
	if g.latest == nil {
		return Rebalance{}
	}
	return *g.latest
}

// beginRebalance stores the cause of a rebalance. mb is nil if no member caused it. reason may be nil.
func (g *Group) beginRebalance(s *Step, cause Cause, mb *member, reason *string) {
	if g.latest != nil && g.latest.Running() {
		g.latest.Interrupted = true
		g.endRebalance(s)
	}
	g.latest = &Rebalance{Group: g.id, Cause: cause, Reason: kind.Reason(reason), Began: s.Now}
	if mb != nil {
		g.latest.Member, g.latest.Host, g.latest.ClientID = mb.id, mb.clientHost, mb.clientID
	}
}

// endRebalance completes the report about the latest rebalance and passes it to the state machine.
func (g *Group) endRebalance(s *Step) {
	g.latest.Ended, g.latest.Generation, g.latest.Members = s.Now, g.generation, len(g.sorted)
	r := *g.latest
	r.Turnover, g.turnover = g.turnover, nil
	s.Rebalanced = append(s.Rebalanced, r)
}

// ReportSize returns the size of the stored report about the latest rebalance, in bytes.
func (g *Group) ReportSize() int { return kind.ReportSize((*kind.Rebalance)(g.latest)) }

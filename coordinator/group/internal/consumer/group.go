package consumer

import (
	"maps"
	"slices"
	"time"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
	"github.com/kcoord/kcoord/groupmeta"
)

// The states of a group.
const (
	empty       = "Empty"
	assigning   = "Assigning"   // the target assignment is older than the group epoch
	reconciling = "Reconciling" // some members have not reached their targets
	stable      = "Stable"
)

// OwnStates are the names of the states that classic groups do not have.
var OwnStates = [...]string{assigning, reconciling}

// Causes of rebalances that only consumer groups have.
const (
	subscriptionChanged kind.Cause = "a member changed its subscription"
	assignorChanged     kind.Cause = "the members chose another assignor"
	topicsChanged       kind.Cause = "a topic was created, grown or deleted"
	revocationTimeout   kind.Cause = "a member did not give up partitions in time"
	joinTimeout         kind.Cause = "a classic member did not join again in time"
)

// Group is a consumer group with its members.
type Group struct {
	s  *Step
	id string

	// These fields mirror the group's records.
	meta        groupmeta.ConsumerGroupMetadataValue
	metaWritten time.Time // the timestamp of the record in meta; zero if not known
	target      groupmeta.ConsumerGroupTargetAssignmentMetadataValue
	members     map[string]*member
	resolved    map[string][]string // sorted topics by regular expression

	indexes

	settings *Settings // from the latest heartbeat; nil if the node's settings apply
	scan     topicScan
	lag      catalogLag
	regexes  regexRefresh
	job      *snapshot // the assignment that is being computed; nil if there is none
	// isIncomplete is set if the conversion from a classic group cannot keep that group's assignment. That happens if the classic
	// group was rebalancing, or if its assignment does not fit the topics. The request that converts the group must then raise
	// the group epoch.
	isIncomplete bool
	// isDowngradePending means that the group must check again whether to become a classic group, because the cluster's topics
	// may have been unknown at the last check.
	isDowngradePending bool
	changes            uint64          // counts the written records
	latest             *kind.Rebalance // nil if there was none since the group was loaded
	turnover           *kind.Turnover
}

func newGroup(s *Step, id string) *Group {
	g := &Group{s: s, id: id, members: map[string]*member{}, resolved: map[string][]string{}, indexes: newIndexes()}
	g.meta.Epoch, g.target.AssignmentEpoch = 1, 1
	return g
}

// New creates a group without members, and writes the record of its epoch.
func New(s *Step, id string) *Group {
	g := newGroup(s, id)
	g.putEpoch(g.meta.Epoch, 0)
	return g
}

// Close stops the group's timers.
func (g *Group) Close() {
	for _, mb := range g.members {
		g.stopTimers(mb)
	}
}

// ID returns the group's id.
func (g *Group) ID() string { return g.id }

// Epoch returns the group epoch.
func (g *Group) Epoch() int32 { return g.meta.Epoch }

// State returns the name of the group's state.
func (g *Group) State() string {
	switch {
	case g.Empty():
		return empty
	case g.meta.Epoch > g.target.AssignmentEpoch:
		return assigning
	case g.settled < len(g.members):
		return reconciling
	}
	return stable
}

// ProtocolType returns the protocol type of all consumer groups.
func (g *Group) ProtocolType() string { return kind.ConsumerProtocol }

// Changes returns a number that grows when the state or the members change.
func (g *Group) Changes() uint64 { return g.changes }

// Empty reports whether the group has no members.
func (g *Group) Empty() bool { return len(g.members) == 0 }

// MemberCount returns the number of members.
func (g *Group) MemberCount() int { return len(g.members) }

// Idle reports whether the group has no members and expects none.
func (g *Group) Idle() bool { return g.Empty() }

// MemberBytes returns how much the group counts against group.members.max.bytes.
func (g *Group) MemberBytes() int {
	if g.Empty() {
		return 0
	}
	return groupBytes + g.bytes
}

// LatestRebalance returns the latest rebalance since the group was loaded. It is zero if there was none.
func (g *Group) LatestRebalance() kind.Rebalance {
	if g.latest == nil {
		return kind.Rebalance{}
	}
	return *g.latest
}

// ReportSize returns the size of the stored report about the latest rebalance, in bytes.
func (g *Group) ReportSize() int { return kind.ReportSize(g.latest) }

func (g *Group) sorted() []*member {
	all := make([]*member, 0, len(g.members))
	for _, id := range slices.Sorted(maps.Keys(g.members)) {
		all = append(all, g.members[id])
	}
	return all
}

// raiseEpoch asks for a new target assignment. It starts a rebalance unless one is running. mb is nil if no member is
// the cause.
func (g *Group) raiseEpoch(cat *Catalog, cause kind.Cause, mb *member) {
	g.putEpoch(g.meta.Epoch+1, g.topicsHash(cat))
	g.s.Epochs++
	g.isIncomplete = false
	if g.latest != nil && g.latest.Running() {
		return
	}
	g.latest = &kind.Rebalance{Group: g.id, Cause: cause, Began: g.s.Now, IsConsumer: true}
	if mb != nil {
		g.latest.Member, g.latest.Host, g.latest.ClientID = mb.id, mb.info.ClientHost, mb.info.ClientID
	}
}

// longAgo is the timestamp that is stored with the target assignment if a group has members, but no assignment was computed yet.
// It is so old that the next assignment may be computed at once. The timestamp 0 would allow that too, but 0 marks an empty
// group.
const longAgo = 1

// finish must run after a request or a timer that may have changed the group. It ends the rebalance if the group is empty or
// stable. It also replaces the assignment timestamp 0, which marks an empty group, if the group has members and is not waiting
// for an assignment.
func (g *Group) finish() {
	state := g.State()
	if state != empty && state != assigning && g.target.AssignmentTimestamp == 0 {
		g.putTargetEpoch(g.target.AssignmentEpoch, longAgo)
	}
	if state == empty || state == stable {
		g.endRebalance(false)
	}
}

// endRebalance ends the running rebalance, if there is one, and adds its report to Report.Rebalanced.
func (g *Group) endRebalance(interrupted bool) {
	if r := g.latest; r != nil && r.Running() {
		r.Ended, r.Generation, r.Members, r.Interrupted = g.s.Now, g.meta.Epoch, len(g.members), interrupted
		report := *r
		report.Turnover, g.turnover = g.turnover, nil
		g.s.Rebalanced = append(g.s.Rebalanced, report)
	}
}

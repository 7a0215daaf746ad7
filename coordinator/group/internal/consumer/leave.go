package consumer

import (
	"time"

	"github.com/kcoord/kcoord/coordinator/group/internal/kind"
)

// leave handles a heartbeat with which a member leaves.
func (g *Group) leave(r Heartbeat) (*Reply, *Failure) {
	mb, failure := g.find(r.MemberID, r.InstanceID)
	switch {
	case failure != nil:
		return nil, failure
	case r.MemberEpoch == leaveEpoch:
		g.remove(kind.MemberLeft, nil, mb)
	default: // a static member that will return keeps its partitions until its session ends
		next := mb.current
		next.epoch, next.assigned, next.revoking = staticLeaveEpoch, mb.assigned.since(0), nil
		g.putCurrent(mb, next)
		g.s.Timers.Cancel(&mb.deadline)
	}
	return r.reply(r.MemberID, r.MemberEpoch), nil
}

// remove removes some members. If only classic members remain, the group may become a classic group. reason may be nil.
func (g *Group) remove(cause kind.Cause, reason *string, members ...*member) {
	for _, mb := range members {
		g.deleteMember(mb, cause.Predicate(reason))
		g.deleteUnused(mb.regex())
	}
	cat := g.catalog()
	if g.mayDowngrade(cat) {
		g.downgrade(cat, g.meta.Epoch)
		return
	}
	if cause == revocationTimeout || cause == joinTimeout { // end the running rebalance and start another, whose report tells operators which member was late
		g.endRebalance(true)
	}
	g.raiseEpoch(cat, cause, members[0])
	if reason != nil && g.latest.Member == members[0].id && g.latest.Cause == cause {
		g.latest.Reason = kind.Reason(reason)
	}
	if g.Empty() {
		g.putTargetEpoch(g.meta.Epoch, 0)
		g.job, g.s.CheckExpiry = nil, true
	}
	g.finish()
}

// Fire handles a timer that was due.
func (g *Group) Fire(e Event) {
	g.s.TimedOut++
	g.remove(e.cause, nil, e.member)
}

// effective returns the settings of the group.
func (g *Group) effective() *Settings {
	if g.settings != nil {
		return g.settings
	}
	return &g.s.Config.Settings
}

// useSettings stores the settings that came with a heartbeat. If they change the session timeout, it also corrects the sessions
// of members that have been silent since the group was loaded. Those sessions started with the node's timeout, because a newly
// loaded group does not know its own.
func (g *Group) useSettings(settings *Settings) {
	before := *g.effective()
	if settings == nil {
		g.settings = nil
	} else if g.settings == nil || *settings != before {
		own := *settings
		g.settings = &own
	}
	longer := g.effective().SessionTimeout - before.SessionTimeout
	if longer == 0 {
		return
	}
	for _, mb := range g.sorted() {
		if mb.restored && !mb.isClassic() {
			g.s.Timers.Set(&mb.session, mb.session.When().Add(longer))
		}
	}
}

func (g *Group) renewSession(mb *member) {
	timeout := g.effective().SessionTimeout
	if mb.isClassic() {
		timeout = millis(mb.info.ClassicMemberMetadata.SessionTimeoutMs)
	}
	mb.restored, mb.session.Of.cause = false, kind.SessionTimeout
	g.s.Timers.Set(&mb.session, g.s.Now.Add(timeout))
}

// setDeadline starts a timer that removes the member after its rebalance timeout, unless the timer is cancelled first.
func (g *Group) setDeadline(mb *member, cause kind.Cause) {
	mb.deadline.Of.cause = cause
	g.s.Timers.Set(&mb.deadline, g.s.Now.Add(millis(mb.info.RebalanceTimeoutMs)))
}

// RestartTimers gives all members new sessions, and new deadlines for giving up partitions.
func (g *Group) RestartTimers() {
	g.job = nil // stop waiting for a running Job, whose result may have been dropped while consumer groups were turned off
	for _, mb := range g.sorted() {
		g.stopTimers(mb)
		g.renewSession(mb)
		g.s.Timers.Set(&mb.session, mb.session.When().Add(g.s.SessionGrace))
		mb.restored = true
		if mb.state == unrevoked {
			g.setDeadline(mb, revocationTimeout)
		}
	}
}

func (g *Group) stopTimers(mb *member) {
	g.s.Timers.Cancel(&mb.session)
	g.s.Timers.Cancel(&mb.deadline)
}

func millis(ms int32) time.Duration { return time.Duration(ms) * time.Millisecond }
